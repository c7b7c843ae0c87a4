package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestOnlyNamespacesThatMayUseAPrefixPoolExhaustIt(t *testing.T) {
	l := newTeamLab(t)
	const grant, first, second = "2001:db8:100::/63", "2001:db8:100::/64", "2001:db8:100:1::/64"
	network := func(name, spec string) string {
		return teamYAML(team.KindNetwork, name, "{cidr: 10.10.0.0/24, "+spec+"}")
	}
	l.offerIPv6(grant, "{}")
	l.apply("red", network("private", "cidr6: '"+first+"'"))
	l.apply("blue", network("a", "cidr6From: outside"), network("b", "cidr6From: outside"))
	l.wantStatus(team.KindNetwork, "blue/a", `"cidr6":"`+second)
	l.wantStatus(team.KindNetwork, "blue/b", "PoolExhausted")

	l.offerIPv6(grant, "{matchLabels: {team: blue}}")
	l.wantStatus(team.KindNetwork, "blue/b", `"reason":"Ready"`, `"cidr6":"`+first)
	l.wantStatus(team.KindNetwork, "red/private", `"reason":"Ready"`, `"cidr6":"`+first)

	l.offerIPv6(grant, "{}")
	l.apply("red", teamYAML(team.KindRouter, "r", "{networks: [private], external: outside, routeExternal6: true}"))
	db := l.db.Snapshot()
	warnings := fmt.Sprint(fieldtext.Strings(decide.LintRouteExternal(db.View, db.Router("red/r"))))
	if !strings.Contains(warnings, "allocated to a Network of another namespace") {
		t.Errorf("red may route blue's prefix after it is selected again: %s", warnings)
	}
}

func TestAWaitingVMGetsAReleasedAddress(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/29}"))
	mac := func(i int) model.MAC { return model.MAC{2, 0, 0, 0, 0, byte(i)} }
	const vms = 7
	for i := 1; i <= vms; i++ {
		l.apply("blue", instanceYAML(fmt.Sprint("vm", i), "app", mac(i).String(), true, webLabel))
	}
	if p := l.db.Snapshot().Port(mac(vms)); p != nil {
		t.Fatalf("the pool has room for %+v", p)
	}
	before := l.db.Snapshot().Len(model.KindPort)
	l.delete(source.Instances, "blue/vm1")
	if db := l.db.Snapshot(); db.Port(mac(1)) != nil || db.Port(mac(before+1)) == nil {
		t.Errorf("the VM that has waited longest did not get the address: %v", db.Keys(model.KindPort))
	}
}
