package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/internal/fieldtext"
	"kvnet/model/decide"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// offerFloatingPool gives the example's ProviderNetwork a range of hosts in 198.18.0.0/24. more has further lines of its spec.
func (l *teamLab) offerFloatingPool(first, last int, more string) {
	l.apply("", fmt.Sprintf("%s  floatingPool: {start: 198.18.0.%d, end: 198.18.0.%d}\n%s", example(l.t, "provider-network.yaml"), first, last, more))
}

// wantExternalAddresses checks how the addresses of the example's FloatingIP and Service begin.
func (l *teamLab) wantExternalAddresses(namespace, start string) {
	l.t.Helper()
	l.wantStatus(team.KindFloatingIP, namespace+"/web-1", `"externalAddress":"`+start)
	l.wantStatus(team.KindService, namespace+"/web", `"ip":"`+start)
}

func TestTeamsUseAddressesOfAFloatingPoolWhileItGrantsThem(t *testing.T) {
	l := newTeamLab(t)
	l.populate("red", 1)
	l.offerFloatingPool(10, 19, "")
	l.populate("blue", 2)
	l.wantExternalAddresses("red", "203.0.113.")
	l.wantExternalAddresses("blue", "198.18.0.1")
	l.wantStatus(team.KindRouter, "blue/edge", `"externalAddress":"203.0.113.`)
	available, _ := l.latest().Translator().Available("blue", "outside", 0)
	wantEqual(t, "what the team sees", *available.FloatingPool, "{198.18.0.10 198.18.0.19}")

	l.offerFloatingPool(29, 20, "")
	l.wantStatus(team.KindProviderNetwork, "outside", "floatingPool starts at 198.18.0.29, after its end")
	l.wantExternalAddresses("blue", "198.18.0.1")

	before := l.holdings()
	for _, slip := range []string{
		"  floatingPool: {start: 198.18.0.20, end: 198.18.0.29}\n",
		"",
		"  routerBandwidth: {ingress: 2T}\n", // an invalid spec revokes too
	} {
		l.apply("", example(t, "provider-network.yaml")+slip)
		l.wantStatus(team.KindFloatingIP, "blue/web-1", "no longer in the floatingPool", `"router":null`)
		l.wantHoldings(before)
		l.offerFloatingPool(10, 19, "")
		l.wantStatus(team.KindFloatingIP, "blue/web-1", `"router":"edge"`)
	}

	l.offerFloatingPool(20, 29, "")
	l.apply("blue", teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1, externalAddress: 198.18.0.25}"))
	l.wantStatus(team.KindFloatingIP, "blue/web-1", `"externalAddress":"198.18.0.25"`, `"router":"edge"`)
}

func TestAnAddressOfAFormerFloatingPoolOutlivesItsNetwork(t *testing.T) {
	l := newRestoreLab(t)
	l.offerFloatingPool(10, 11, "")
	l.populate("blue", 1)
	want := l.holdings()
	address := l.db.Snapshot().FloatingIP("blue/web-1").FloatingIP.String()
	l.offerFloatingPool(20, 29, "")
	l.populate("red", 2)
	l.apply("red", teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1, externalAddress: "+address+"}"))
	l.apply("blue", teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1, externalAddress: "+l.db.Snapshot().Router("red/edge").SNATIP().String()+"}"))

	l.delete(source.TeamKinds[team.KindProviderNetwork], "outside")
	l.changeLeader()
	l.offerFloatingPool(20, 29, "")
	l.converge()
	l.endReturnPeriod()
	l.refused(fmt.Sprint(l.reserver.report()), "blue/web-1", "no longer grants it: address "+address)

	l.offerFloatingPool(10, 29, "")
	l.converge()
	l.wantHoldings(want)
}

func TestATeamRequestsOnlyAddressesOfThePools(t *testing.T) {
	l := newTeamLab(t)
	l.offerFloatingPool(10, 19, "")
	l.populate("blue", 1)
	l.delete(source.TeamKinds[team.KindService], "blue/web")
	for address, want := range map[string]string{
		"198.18.0.15":   `"externalAddress":"198.18.0.15"`,
		"203.0.113.199": `"externalAddress":"203.0.113.199"`,
		"198.18.0.20":   "address 198.18.0.20 is outside the floatingPool",
	} {
		l.apply("blue", teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1, externalAddress: "+address+"}"))
		l.wantStatus(team.KindFloatingIP, "blue/web-1", want)
	}
	l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [app, db], external: outside, externalAddress: 198.18.0.11}"))
	l.wantStatus(team.KindRouter, "blue/edge", "address 198.18.0.11 is outside the pool")
}

func TestAReleasedFloatingAddressGoesToAnObjectThatWaitsForThatPool(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", teamYAML(team.KindProviderNetwork, "outside", `{physicalNetwork: outside, cidr: 203.0.113.0/24, external: true, namespaceSelector: {},
		pool: {start: 203.0.113.100, end: 203.0.113.100}, floatingPool: {start: 198.18.0.10, end: 198.18.0.11}}`))
	l.populate("blue", 1)
	l.populate("red", 2)
	l.wantStatus(team.KindRouter, "red/edge", "PoolExhausted")
	l.apply("blue", teamYAML(team.KindFloatingIP, "web-2", "{vm: web-2}"))
	l.wantStatus(team.KindFloatingIP, "blue/web-2", "PoolExhausted", "floatingPool")
	l.delete(source.TeamKinds[team.KindService], "blue/web")
	l.wantStatus(team.KindFloatingIP, "blue/web-2", `"externalAddress":"198.18.0.1`)
}

func TestASharedAddressFollowsItsServiceWhileThePoolHasNoOther(t *testing.T) {
	l := newTeamLab(t)
	l.offerFloatingPool(10, 10, "")
	l.populate("blue", 1)
	l.delete(source.TeamKinds[team.KindService], "blue/web")
	const spec = "selector: {app: web}, ports: [{port: 80}]"
	l.apply("blue", serviceYAML("web", "kvnet.io/share-address: router", spec))
	before := l.db.Snapshot().FloatingIP("blue/web:service")

	l.apply("blue", serviceYAML("web", "kvnet.io/network: db", spec))
	l.wantStatus(team.KindService, "blue/web", "PoolExhausted")
	db := l.db.Snapshot()
	vip := db.LoadBalancer("blue/web").VIP
	if f := db.FloatingIP(before.ID); f.FloatingIP != before.FloatingIP || f.FixedIP != vip || vip == before.FixedIP {
		t.Errorf("%s leads to %s, want %s to lead to the new VIP %s", f.FloatingIP, f.FixedIP, before.FloatingIP, vip)
	}

	l.apply("blue", teamYAML(team.KindNetwork, "far", "{cidr: 10.30.0.0/24}"), teamYAML(team.KindRouter, "second", "{networks: [far], external: outside}"),
		serviceYAML("web", "kvnet.io/network: far", spec))
	l.wantStatus(team.KindService, "blue/web", "PoolExhausted")
	wantEqual(t, "whether it has a target behind another router", l.db.Snapshot().FloatingIP(before.ID).FixedIP.IsValid(), "false")

	l.offerFloatingPool(10, 11, "")
	l.wantStatus(team.KindService, "blue/web", `"ip":"198.18.0.11"`)
}

func TestAddressesOfAFloatingPoolOutliveTheStore(t *testing.T) {
	l := newTeamLab(t)
	l.offerFloatingPool(10, 250, "")
	l.populate("blue", 1)
	l.apply("blue", teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1, externalAddress: 198.18.0.78}"))
	l.apply("blue", teamYAML(team.KindFloatingIP, "web-1", "{vm: web-1}"))
	// Without the annotation, only the status has the address.
	o := l.latest().At(source.TeamKinds[team.KindFloatingIP], "blue/web-1")
	o.ReadAllocated(nil)
	o.Spec.Allocated = team.Allocated{}
	l.loseStore()
	wantEqual(t, "the address", l.db.Snapshot().FloatingIP("blue/web-1").FloatingIP, "198.18.0.78")
}

func TestNoTeamRoutesAddressesOfAFloatingPool(t *testing.T) {
	l := newTeamLab(t)
	l.offerFloatingPool(10, 19, "  routedPrefixes: [198.18.0.0/16]\n")
	l.apply("red", teamYAML(team.KindNetwork, "over", "{cidr: 198.18.0.0/28}"), teamYAML(team.KindNetwork, "beside", "{cidr: 198.18.1.0/24}"),
		teamYAML(team.KindRouter, "edge", `{networks: [over, beside], external: outside, routeExternal: true,
			routes: [{destination: 198.18.0.19/32, nextHop: 198.18.1.5, routeExternal: true}]}`))
	db := l.db.Snapshot().View
	wantEqual(t, "routed", decide.NewPrefixClaims(db).Claim(db.Router("red/edge")), "[198.18.1.0/24]")
	warnings := fmt.Sprint(fieldtext.Strings(decide.LintRouteExternal(db, db.Router("red/edge"))))
	if strings.Count(warnings, "it overlaps the floatingPool") != 2 {
		t.Errorf("the warnings are %s", warnings)
	}
}
