package leader

import (
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// wantedPolicy is the policy that follows from this server's settings.
func (d *Decider) wantedPolicy(snap state.Snapshot) *model.Policy {
	p := decide.Policy(snap, d.c.SecurityGroups, d.c.Guard)
	p.NoHelpers = d.c.NoHelpers
	p.LeaseTimes = d.c.LeaseTimes
	return p
}

// concernsPolicy reports whether a change may settle what a policy decides once.
func (d *Decider) concernsPolicy(p *model.Policy, c model.Change) bool {
	if p == nil {
		return false
	}
	if c.Kind == model.KindFloatingIP {
		return !p.FloatingIPsByAge
	}
	choosing := p.TunnelPortsPending && !d.c.UnmanagedBridges
	if n, ok := c.New.(*model.Network); ok {
		return choosing && n.Type.IsTunnel() || !p.NodeEgressUsed && n.IsNodeEgress()
	}
	return choosing && (c.Kind == model.KindHost || c.Kind == model.KindNode)
}
