package kubernetes

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestATeamSetsDHCPOptions(t *testing.T) {
	l := newTeamLab(t)
	want := func(options, stored string) {
		t.Helper()
		l.apply("blue", teamYAML(team.KindNetwork, "n", "{cidr: 10.1.0.0/24, dhcpOptions: {"+options+"}}"))
		if got := fmt.Sprint(l.db.Snapshot().Network("blue/n").DHCPOptions); got != stored {
			t.Errorf("%s: stored %s", options, got)
		}
	}
	const all = "{false a.test [b.test] [10.1.0.2] 10.1.0.3 boot.0}"
	want("hostName: false, domainName: a.test, searchDomains: [b.test], ntpServers: [10.1.0.2], bootServer: 10.1.0.3, bootFile: boot.0", all)
	want("ntpServers: [224.0.0.1]", all)
	l.wantStatus(team.KindNetwork, "blue/n", "dhcpOptions.ntpServers[0] 224.0.0.1 is not a unicast IPv4 address")
	want("", "{true  [] [] invalid IP }")
	l.wantStatus(team.KindNetwork, "blue/n", `"dhcpHostName":true`)
}

func TestOnlyNewNetworksGiveHostNamesByDefault(t *testing.T) {
	l := newTeamLab(t)
	want := func(name, options string, hostName bool) {
		t.Helper()
		l.apply("blue", teamYAML(team.KindNetwork, name, "{cidr: 10.1.0.0/24, dhcpOptions: {"+options+"}}"))
		if n := l.db.Snapshot().Network("blue/" + name); n.DHCPOptions.HostName != hostName {
			t.Errorf("%s with {%s}: %+v", name, options, n)
		}
	}
	l.applyWithEarlierDefaults("blue", "stored", "cidr: 10.1.0.0/24")
	want("stored", "", false)
	want("stored", "domainName: a.test", false)
	want("stored", "hostName: true", true)
	want("stored", "", false)
	want("new", "", true)
	for n := range l.db.Snapshot().Networks() {
		if !n.Type.IsTunnel() && !n.DHCPOptions.IsZero() {
			t.Errorf("ProviderNetwork %s has %+v", n.ID, n.DHCPOptions)
		}
	}
}

func TestATeamSeesADeclinedAddress(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), webVM("uid: first, "+webLabel, "", isReady))
	p := l.db.Snapshot().PortByKey("02:00:00:00:00:01")
	for _, ip := range []netip.Addr{p.IP, {}} {
		db := l.db.Snapshot()
		revision, err := engine.Decide(t.Context(), engine.term, []store.Decision{{Old: db.Get(model.KindPortStatus, p.Key()), New: decide.Declined(db, p.MAC, ip)}})
		if err != nil || l.db.WaitRevision(t.Context(), revision) != nil {
			t.Fatal(err)
		}
		l.drain()
		shown := string(l.latest().At(source.PortViews, "blue/"+source.PortViewName(p.VMName, p.Origin.Part)).RawStatus)
		if strings.Contains(shown, `"declinedAddresses":["`+p.IP.String()) != ip.IsValid() || strings.Contains(l.told(), "DHCPDECLINE") != ip.IsValid() {
			t.Errorf("declined %s: the Port is %s, and the events are %s", ip, shown, l.told())
		}
	}
}
