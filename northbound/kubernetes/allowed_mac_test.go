package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

const firstNested, secondNested = "52:54:00:00:00:01", "52:54:00:00:01:01"

// hypervisorYAML is the VM hyper, with a JSON value as its allowedMacs.
func hypervisorYAML(network string, n int, macs string) string {
	return instanceYAML("hyper", network, macOf(n), true, fmt.Sprintf(`annotations: {interfaces: '[{"network":%q,"allowedMacs":%s}]'}`, network, macs))
}

func (l *teamLab) wantMACs(namespace, want, event string) {
	l.t.Helper()
	wantEqual(l.t, "the allowed MACs in "+namespace, handlers.AllowedMACs(l.db.Snapshot().View, l.port(namespace, "hyper")), want)
	wantEqual(l.t, "those of its Port", team.VMPort(l.db.Snapshot().View, l.port(namespace, "hyper")).AllowedMACs, want)
	if events := l.events(); !strings.Contains(events, event) {
		l.t.Errorf("the events are %s, want %q", events, event)
	}
}

func TestAVMGetsFreeMACsInItsOwnNetwork(t *testing.T) {
	l := newTeamLab(t)
	network := teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}")
	l.apply("blue", network, hypervisorYAML("app", 1, `["`+firstNested+`"]`))
	l.wantMACs("blue", "["+firstNested+"]", "<nil>")

	l.apply("red", network)
	for macs, event := range map[string]string{
		`["` + macOf(1) + `"]`:  "is refused: it is in use by another port",
		`["` + macOf(2) + `"]`:  "is refused: it is the port's own MAC",
		`["01:00:5e:00:00:01"]`: "is refused: it is not a unicast address",
	} {
		l.apply("red", hypervisorYAML("app", 2, macs))
		l.wantMACs("red", "[]", event)
	}
	l.apply("red", instanceYAML("clone", "app", firstNested, true, ""))
	l.wantMACs("blue", "["+firstNested+"]", "is in use by a machine inside a VM")

	l.restart()
	l.loseStore()
	l.wantMACs("blue", "["+firstNested+"]", "")
}

func TestBadAllowedMACsAreReportedAndLeftOut(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"))
	tooMany := `["` + firstNested + `"`
	for i := range model.MaxAllowedMACs {
		tooMany += fmt.Sprintf(`,"52:54:00:00:02:%02x"`, i)
	}
	for _, c := range []struct{ macs, want, complaint string }{
		{`"` + firstNested + `"`, "[]", "[0].allowedMacs is not a list of MACs"},
		{`["` + firstNested + `","52:54"]`, "[" + firstNested + "]", `[0].allowedMacs[1] "52:54" is not a MAC`},
		{tooMany + "]", "[" + firstNested + "]", ""},
	} {
		manifest := hypervisorYAML("app", 1, c.macs)
		if got := manifestIn(t, "blue", manifest)[0].Complaint(); !strings.Contains(got, c.complaint) {
			t.Errorf("%s: complaint %q, want %q", c.macs, got, c.complaint)
		}
		l.apply("blue", manifest)
		l.wantMACs("blue", c.want, "")
	}
	l.wantMACs("blue", "["+firstNested+"]", "the port gets no new entry")
}

func TestAProviderNetworkGrantsRangesOfMACs(t *testing.T) {
	l := newTeamLab(t)
	offer := func(more string) {
		l.apply("", teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: lan, cidr: 192.0.2.0/24, pool: {start: 192.0.2.2, end: 192.0.2.254}, namespaceSelector: {}, "+more+"}"))
	}
	offer("")
	l.apply("blue", hypervisorYAML("lan", 1, `["`+firstNested+`","`+secondNested+`"]`))
	l.wantMACs("blue", "[]", "is not within the grantedMacs")

	offer(`grantedMacs: [{start: "52:54:00:00:00:00", end: "52:54:00:00:01:ff"}]`)
	l.wantMACs("blue", "["+firstNested+" "+secondNested+"]", "<nil>")
	available, _ := l.latest().Translator().Available("blue", "lan", 0)
	wantEqual(t, "what the team sees", available.GrantedMACs, "[{52:54:00:00:00:00 52:54:00:00:01:ff}]")

	offer(`bandwidth: {ingress: 2T}, grantedMacs: [{start: "52:54:00:00:00:00", end: "52:54:00:00:00:ff"}]`) // an invalid spec revokes too
	l.wantMACs("blue", "["+firstNested+"]", "")

	offer(`grantedMacs: [{start: "52:54:00:00:00:02", end: "52:54:00:00:00:01"}]`)
	l.wantStatus(team.KindProviderNetwork, "lan", "grantedMacs[0] starts at 52:54:00:00:00:02, after its end")
	offer("")
	l.wantMACs("blue", "[]", "is not within the grantedMacs")
}
