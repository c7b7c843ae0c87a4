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
	p.Encryption = decide.Encryption(snap, d.c.Encryption)
	return p
}

// concernsPolicy reports whether a change may settle what a policy decides once, or allow the next step of encryption.
func (d *Decider) concernsPolicy(p *model.Policy, c model.Change) bool {
	if p == nil {
		return false
	}
	if p.Encryption.Step != d.c.Encryption.Goal() && (c.Kind == model.KindNode || c.Kind == model.KindNodeStatus || c.Kind == model.KindNetwork) {
		return true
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
