package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/cluster/store"
	"kvnet/handlers"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

const (
	vrrpMAC      = "00:00:5e:00:01:33"
	virtualMAC   = `"allowedMacs":["` + vrrpMAC + `"]`
	officeGrants = `grantedMacs: [{start: "00:00:5e:00:01:00", end: "00:00:5e:00:01:ff"}], grantedAddresses: [198.51.100.0/24, 10.77.0.0/16, '2001:db8:7::/64']`
)

func (l *teamLab) wantGrants(namespace, vm, want, event string) {
	l.t.Helper()
	p := l.port(namespace, vm)
	if p == nil {
		l.t.Errorf("%s/%s has no port: %s", namespace, vm, l.events())
		return
	}
	if got := fmt.Sprint(handlers.AllowedMACs(l.db.Snapshot().View, p), p.AllowedAddresses); got != want || !strings.Contains(l.events(), event) {
		l.t.Errorf("%s/%s has %s and the events %s, want %s and %q", namespace, vm, got, l.events(), want, event)
	}
}

func TestTeamsShareAVirtualMACInTheirOwnNetworks(t *testing.T) {
	l := newTeamLab(t)
	for i, namespace := range []string{"blue", "red"} {
		l.apply(namespace, teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), vmYAML("a", "app", 1+2*i, virtualMAC), vmYAML("b", "app", 2+2*i, virtualMAC))
		l.wantGrants(namespace, "a", "["+vrrpMAC+"] []", "")
		l.wantGrants(namespace, "b", "["+vrrpMAC+"] []", "")
	}
}

func TestAMACThatWasRefusedAppliesFromTheNextStart(t *testing.T) {
	l := newTeamLab(t)
	g := guest{name: "vm", network: "app"}
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), g.machine(), g.instance(runningOn("w1", macOf(1))), vmYAML("a", "app", 2, virtualMAC))
	g.meta = `annotations: {interfaces: '[{"network":"app",` + virtualMAC + `}]'}`
	l.apply("blue", g.machine(), g.instance(runningOn("w1", macOf(1))))
	l.wantGrants("blue", "vm", "[] []", "next start")
	l.loseStore()
	l.wantGrants("blue", "vm", "[] []", "next start")
	l.delete(source.Instances, "blue/vm")
	l.wantGrants("blue", "vm", "[] []", "")
	l.apply("blue", g.instance("phase: Pending"))
	l.apply("blue", g.instance(runningOn("w1", macOf(1))))
	l.loseStore()
	l.wantGrants("blue", "vm", "["+vrrpMAC+"] []", "")
}

func TestGrantsOnAWireStayWithOneNamespace(t *testing.T) {
	const asks = virtualMAC + `,"allowedAddresses":["10.77.0.0/24","198.51.100.20"]`
	l := newRestoreLab(t)
	l.apply("", officeYAML(officeGrants))
	l.apply("blue", vmYAML("old", "office", 1, asks))
	l.converge()
	backup := l.backUp()
	l.apply("blue", vmYAML("old", "office", 1, ""))
	l.apply("red", vmYAML("a", "office", 2, asks), vmYAML("b", "office", 3, asks))
	l.apply("blue", vmYAML("old", "office", 1, strings.Replace(asks, "/24", "/25", 1)))
	for i, disaster := range []func(){
		l.changeLeader,
		func() { l.replaceStore(backup) },
		func() { l.replaceStore(nil) },
		func() {
			l.delete(source.TeamKinds[team.KindProviderNetwork], "office")
			l.changeLeader()
			l.apply("", officeYAML(officeGrants))
		},
	} {
		t.Log("disaster", i)
		l.converge()
		disaster()
		l.converge()
		l.wantGrants("red", "a", "["+vrrpMAC+"] [10.77.0.0/24 198.51.100.20/32]", "")
		l.wantGrants("red", "b", "["+vrrpMAC+"] [10.77.0.0/24 198.51.100.20/32]", "")
		l.wantGrants("blue", "old", "[] []", "in another namespace or network")
	}
}

// Later it would race with the requests of other namespaces.
func TestARestoredPortHasItsGrantsBeforeAnyRequestIsRead(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", officeYAML(officeGrants))
	l.apply("red", vmYAML("a", "office", 1, virtualMAC+`,"allowedAddresses":["198.51.100.20"]`))
	l.writeStatuses()
	if err := l.writer.put(t.Context(), store.Write{Old: l.port("red", "a")}); err != nil {
		t.Fatal(err)
	}
	r := l.restorer()
	if err := r.runPhases(t.Context(), r.portSteps(true)); err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "the MACs", l.port("red", "a").AllowedMACs, "["+vrrpMAC+"]")
	wantEqual(t, "the addresses", l.port("red", "a").AllowedAddresses, "[198.51.100.20/32]")
}

func TestAProviderNetworkGrantsFreeAddresses(t *testing.T) {
	l := newTeamLab(t)
	const dualStack = "cidr6: '2001:db8:7::/64', "
	l.apply("", officeYAML(dualStack+officeGrants))
	l.apply("red", vmYAML("other", "office", 2, asksFor("198.51.100.100")))
	for address, event := range map[string]string{
		"10.78.0.1":                  "is not within the grantedAddresses of ProviderNetwork office",
		"198.51.100.1":               "reserved for a gateway",
		"198.51.100.100":             "in use by a VM in another namespace",
		"198.51.100.255":             "not a host address",
		"198.51.100.16/28":           "only single ones",
		"2001:db8:7::/80":            "only single ones",
		"2001:db8:7::198.51.100.100": "in use by a VM in another namespace",
		"2001:db8:7::198.51.100.102": "an IPv4 address of the pool",
	} {
		l.apply("blue", vmYAML("a", "office", 1, asksFor("198.51.100.101")+`,"allowedAddresses":["`+address+`"]`))
		l.wantGrants("blue", "a", "[] []", event)
	}
	l.apply("blue", vmYAML("a", "office", 1, `"allowedAddresses":["198.51.100.20","2001:db8:7::20"]`))
	l.wantGrants("blue", "a", "[] [198.51.100.20/32 2001:db8:7::20/128]", "")
	available, _ := l.latest().Translator().Available("blue", "office", 0)
	wantEqual(t, "what the team sees", available.GrantedAddresses, "[198.51.100.0/24 10.77.0.0/16 2001:db8:7::/64]")

	l.apply("", officeYAML(dualStack+"bandwidth: {ingress: 2T}, grantedAddresses: [198.51.100.16/28]")) // an invalid spec revokes too
	l.wantGrants("blue", "a", "[] [198.51.100.20/32]", "is not within the grantedAddresses")
	l.apply("", officeYAML(dualStack))
	l.wantGrants("blue", "a", "[] []", "is not within the grantedAddresses")
}

func TestARuleCanNameVRRP(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindSecurityGroup, "pair", "{vmSelector: {}, ingress: [{protocol: VRRP, securityGroup: pair}]}"))
	if n, ok := l.db.Snapshot().SecurityGroup("blue/pair").Rules[0].ProtocolNumber(); n != 112 || !ok {
		t.Errorf("protocol %d, want 112", n)
	}
	l.apply("blue", teamYAML(team.KindSecurityGroup, "bad", "{vmSelector: {}, ingress: [{protocol: VRRP, port: 1}]}"))
	l.refused(l.told(), "port needs the protocol")
}
