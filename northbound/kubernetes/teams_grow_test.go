package kubernetes

import (
	"fmt"
	"testing"

	"kvnet/northbound/kubernetes/internal/team"
)

const notDegraded = `"type":"Degraded","status":"False"`

func TestAFullNetworkGrows(t *testing.T) {
	l := newTeamLab(t)
	network := func(fields string) { l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr6: auto, "+fields+"}")) }
	addresses := func() (all []string) {
		for i := range 5 {
			p := l.port("blue", fmt.Sprint("vm", i))
			all = append(all, fmt.Sprint(p.IP, l.db.Snapshot().Network("blue/app").Addressing6().OfPort(p), p.Revisions()))
		}
		return all
	}
	network("cidr: 10.10.0.0/29")
	l.wantStatus(team.KindNetwork, "blue/app", notDegraded)
	for i := range 6 {
		l.apply("blue", vmYAML(fmt.Sprint("vm", i), "app", i+1, ""))
	}
	l.wantPorts("vm5", "")
	l.wantStatus(team.KindNetwork, "blue/app", `"type":"Ready","status":"True"`, `"reason":"PoolExhausted"`, "widen cidr")
	before := addresses()

	network("cidr: 10.10.0.0/28, pool: {start: 10.10.0.2, end: 10.10.0.6}")
	l.wantStatus(team.KindNetwork, "blue/app", "widen pool")
	network("cidr: 10.10.0.0/28")
	if l.port("blue", "vm5") == nil {
		t.Errorf("the VM that waited has no port: %s", l.events())
	}
	wantEqual(t, "the others", addresses(), fmt.Sprint(before))
	l.wantStatus(team.KindNetwork, "blue/app", notDegraded)
}

func TestANetworkDoesNotGrowOverWhatItsRouterRoutes(t *testing.T) {
	l := newTeamLab(t)
	l.addBlue()
	l.apply("blue", teamYAML(team.KindNetwork, "db", "{cidr: 10.10.1.0/24}"))
	router := func(fields string) { l.apply("blue", teamYAML(team.KindRouter, "edge", "{"+fields+"}")) }
	expect := func(cidr, networks string) {
		t.Helper()
		wantEqual(t, "the prefix", l.db.Snapshot().Network("blue/app").CIDR, cidr)
		wantEqual(t, "the Router's networks", l.db.Snapshot().Router("blue/edge").Internal, networks)
	}
	router("networks: [app, db]")
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/22}"))
	l.wantStatus(team.KindNetwork, "blue/app", `"reason":"Conflict"`, "cidr 10.10.0.0/22 overlaps 10.10.1.0/24")
	expect("10.10.0.0/24", "[blue/app blue/db]")
	router("networks: [app], peerings: [{router: hub, key: 4f9c27d1, cidrs: [10.10.2.0/24]}]")
	expect("10.10.0.0/24", "[blue/app]")
	router("networks: [app]")
	expect("10.10.0.0/22", "[blue/app]")
}
