package securitygroup

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/internal/counted"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "securitygroup"

// New makes the handler. It has owners for the bridges of each worker, for each group, and
// for each port: one for its VM, and one for the groups whose rules are about its address. And one
// for each member of a balancer that is checked. A worker has two more: for firewall policies, and for the connection log.
// The prefixes of long policies have one for the whole cluster.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{
		rule.ForFamilies(node), rule.ForFamilies(group), rule.ForFamilies(port),
		shared.ForMembers(check), rule.For(network),
		rule.ForFamilies(firewall), rule.For(longLists), rule.For(connectionLog),
	}}
}

// policy is how security groups hold.
type policy struct {
	mode   model.SecurityGroupMode // SecurityGroupsOff as long as nothing is decided
	closed bool                    // for VMs without a group, too
}

var policies = state.NewFact(func(db state.View, _ struct{}) policy {
	p := db.Policy()
	if !p.Enforced() {
		return policy{mode: model.SecurityGroupsOff}
	}
	return policy{p.SecurityGroups, p.Closed()}
})

// policyOf returns what is decided; on is false if all traffic passes.
func policyOf(db state.View) (p policy, on bool) {
	p = policies.Of(db, struct{}{})
	return p, p.mode != model.SecurityGroupsOff
}

// Counters count what a VM sends of protocols that no group can allow.
var Counters = []handlers.Counter{
	{Kind: model.KindPort, Table: flow.TableEgress, As: counted.OtherProtocol, If: func(r flow.Rule) bool {
		return len(r.Actions) == 0 && r.Goto == 0
	}},
}

// Tracks reports whether a port's packets pass conntrack in the zone of its network.
func Tracks(db state.View, p *model.Port) bool {
	settings, on := policyOf(db)
	return on && !handlers.IsPlain(db, p.NetworkID) && (settings.closed || len(p.SecurityGroups) > 0 || len(db.FirewallPolicyNames(p)) > 0)
}
