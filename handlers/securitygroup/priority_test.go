package securitygroup_test

import (
	"net/netip"
	"testing"

	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// A rule holds a bounded number of conjunctions. If two namespaces shared one, either could fill it and stop the other's updates.
func TestGroupsOfTwoNamespacesShareNoRule(t *testing.T) {
	l := cloud(t, on)
	for namespace, vm := range map[string]string{"red": vmA, "blue": vmB} {
		g := group(namespace,
			model.SecurityGroupRule{Direction: "egress"},
			model.SecurityGroupRule{Direction: "ingress", RemoteGroupID: new("red")},
			model.SecurityGroupRule{Direction: "ingress", Protocol: new("TCP"), RemoteIPPrefix: netip.MustParsePrefix("192.0.2.0/24")})
		g.Origin = model.Origin{Kind: "SecurityGroup.kvnet.io", Namespace: namespace}
		l.Put(g)
		join(l, vm, namespace)
	}
	red := map[uint32]bool{}
	for _, list := range l.DB.Snapshot().SecurityGroup("red").Lists() {
		red[number("red", list)] = true
	}
	isRed, seen := map[flow.Key]bool{}, map[bool]bool{}
	desired.Compute(l.DB.Snapshot().View, func(_ flow.Owner, set flow.Set) {
		for _, r := range set.Rules {
			for _, a := range r.Actions {
				c, ok := a.(flow.Conjunction)
				if !ok {
					continue
				}
				if other, known := isRed[r.Key()]; known && other != red[c.ID] {
					t.Errorf("both namespaces have a part in %s", r)
				}
				isRed[r.Key()], seen[red[c.ID]] = red[c.ID], true
			}
		}
	}, securitygroup.New())
	if len(seen) != 2 {
		t.Errorf("only one namespace has rules: %v", seen)
	}
}
