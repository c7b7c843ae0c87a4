package securitygroup

import (
	"kvnet/handlers"
	"kvnet/handlers/counted"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const name = "securitygroup"

// New makes the handler. It has owners for the bridges of each worker, for each group, and
// for each port: one for its VM, one for its firewall policies, and one for the groups whose rules are about its address. And one
// for each member of a balancer that is checked. A worker has two more: for firewall policies, and for the connection log.
// The prefixes of long policies have one for the whole cluster, and the peers that a group selects by label have their own.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{
		rule.ForFamilies(node), rule.ForFamilies(group), rule.ForFamilies(groupPeers), rule.ForFamilies(port),
		shared.ForMembers(check), rule.For(network),
		shared.Separately(rule.ForFamilies(portPolicies)), rule.ForFamilies(firewall), rule.For(longLists), rule.For(connectionLog),
	}}
}

// modes say how security groups hold. They are off as long as nothing is decided.
var modes = state.NewFact(func(db state.View, _ struct{}) model.SecurityGroupMode {
	if p := db.Policy(); p.Enforced() {
		return p.SecurityGroups
	}
	return model.SecurityGroupsOff
})

// policyOf returns what is decided; on is false if all traffic passes.
func policyOf(db state.View) (mode model.SecurityGroupMode, on bool) {
	mode = modes.Of(db, struct{}{})
	return mode, mode != model.SecurityGroupsOff
}

// Counters count what a VM sends of protocols that no group can allow.
var Counters = []handlers.Counter{
	{Kind: model.KindPort, Table: flow.TableEgress, As: counted.OtherProtocol, If: func(r flow.Rule) bool {
		return len(r.Actions) == 0 && r.Goto == 0
	}},
}

// Tracks reports whether a port's packets pass conntrack in the zone of its network.
func Tracks(db state.View, p *model.Port) bool {
	_, on := policyOf(db)
	return on && !handlers.IsPlain(db, p.NetworkID)
}
