package securitygroup

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "securitygroup"

// New makes the handler. It has owners for the bridges of each worker, for each group, and
// for each port: one for its VM, and one for the groups whose rules are about its address. And one
// for each member of a balancer that is checked.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{
		handlers.For(node), handlers.For(network), handlers.For(group), handlers.For(port), handlers.ForEach(members, check),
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

// The metadata of a packet says which of its two ends is judged.
const (
	leaving  = 1 // the VM that sends it
	arriving = 2 // the VM that gets it
)

func metadata(v uint64) flow.Masked64 { return flow.Masked64{Value: v, Mask: ^uint64(0)} }

// at places rules on a bridge.
func at(bridge model.DPID, rules []flow.Rule) []flow.Rule {
	out := make([]flow.Rule, len(rules))
	for i, r := range rules {
		r.Switch = bridge
		out[i] = r
	}
	return out
}
