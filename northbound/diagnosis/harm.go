package diagnosis

import (
	"iter"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// harmed names the objects that have a finding after a write, and did not have it before. It returns one warning for each
// check, and leaves out the objects that the write's other warnings are about.
func harmed(before, after state.Snapshot, objects []model.Object, reported lint.Findings) (out lint.Findings) {
	before.View = before.CacheFacts()
	after.View = after.CacheFacts()
	done := map[model.Ref]bool{}
	for _, f := range reported {
		for _, ref := range f.Related {
			done[ref] = true
		}
	}
	var first lint.Findings
	names := map[*lint.Check][]string{}
	for _, o := range objects {
		ref := model.RefOf(o)
		if done[ref] {
			continue
		}
		done[ref] = true
		name := ref.String()
		if p, ok := o.(*model.Port); ok {
			name = model.Workload(model.Shown(p.QualifiedVMName()))
		}
		for _, f := range newFindings(before, after, o) {
			if names[f.Check] == nil {
				first = append(first, f)
			}
			names[f.Check] = append(names[f.Check], name)
		}
	}
	for _, f := range first {
		all := dedup.List(names[f.Check])
		others := ""
		if len(all) > 1 {
			others = "; likewise " + joinFirst(all[1:], lint.MaxShown, ", ")
		}
		out.Add("this affects %s: %s%s", all[0], f, others)
	}
	return out.Bounded()
}

// newFindings compares by check and field, because a text may change with a value that it quotes.
func newFindings(before, after state.Snapshot, o model.Object) lint.Findings {
	old := before.Get(o.Kind(), o.Key())
	if old == nil || old.Revisions().Modified != o.Revisions().Modified { // somebody else has written it meanwhile
		return nil
	}
	found := Findings(after, o, lint.Advisory)
	if len(found) == 0 {
		return nil
	}
	had := Findings(before, o, lint.Advisory)
	return slices.DeleteFunc(found, func(f lint.Finding) bool {
		return slices.ContainsFunc(had, func(g lint.Finding) bool { return g.Check == f.Check && g.Field == f.Field })
	})
}

// dependents returns the objects whose findings a write may change, some of them twice.
func dependents(w Write) []model.Object {
	c := collector{db: w.After}
	if r, ok := w.New.(*model.Router); ok { // it takes their gateway addresses
		for _, id := range r.Internal {
			c.add(model.KindNetwork, id)
		}
	}
	if policy, ok := w.New.(*model.FirewallPolicy); ok && mayAllowEgress(policy) { // it may lift quarantines
		for other := range c.db.FirewallPolicies() {
			if other.DeniesAllEgress(model.IPv4) {
				c.objects = append(c.objects, other)
			}
		}
	}
	switch old := w.Old.(type) {
	case *model.Network:
		c.usersOfNetwork(old.ID)
	case *model.Router:
		collect(&c, c.db.FloatingIPsByRouter(old.Name))
		for _, id := range old.Internal {
			collect(&c, c.db.LoadBalancersByNetwork(id))
		}
		c.peersOf(old)
	case *model.Port:
		c.usersOfPort(old)
	case *model.LoadBalancer:
		collect(&c, c.db.FloatingIPsByFixed(old.VIP.String()))
	case *model.SecurityGroup:
		collect(&c, c.db.SecurityGroupsByRemote(old.ID))
		for p := range c.db.PortsByGroup(old.ID) {
			c.objects = append(c.objects, p)
			c.usersOfPort(p)
		}
	case *model.Node:
		if n, ok := w.New.(*model.Node); !ok || n.IntegrationBridge != old.IntegrationBridge || !slices.Equal(n.PhysIntfs, old.PhysIntfs) {
			c.usersOfNode(w.Before, old)
		}
	}
	return c.objects
}

// collector gathers stored objects.
type collector struct {
	db      state.Snapshot
	objects []model.Object
}

func collect[T model.Object](c *collector, objects iter.Seq[T]) {
	for o := range objects {
		c.objects = append(c.objects, o)
	}
}

func (c *collector) add(kind model.Kind, key string) {
	if o := c.db.Get(kind, key); o != nil {
		c.objects = append(c.objects, o)
	}
}

func (c *collector) peersOf(r *model.Router) {
	for _, entry := range r.Peerings {
		c.add(model.KindRouter, entry.Router)
	}
}

func (c *collector) usersOfNetwork(id string) {
	for r := range c.db.RoutersByInternal(id) {
		c.objects = append(c.objects, r)
		c.peersOf(r)
	}
	for r := range c.db.RoutersByExternal(id) {
		c.objects = append(c.objects, r)
		collect(c, c.db.FloatingIPsByRouter(r.Name))
	}
	collect(c, c.db.LoadBalancersByNetwork(id))
	collect(c, c.db.PortsByNetwork(id))
}

func (c *collector) usersOfPort(p *model.Port) {
	for _, h := range c.db.AddressesOf(p) {
		for r := range c.db.RoutersByInternal(h.Network) { // other tenants may have the same address
			collect(c, c.db.FloatingIPsByTarget(r.Name, h.Addr))
		}
		for name := range c.db.LoadBalancersByMember(h.Network, h.Addr) {
			c.add(model.KindLoadBalancer, name)
		}
	}
}

func (c *collector) usersOfNode(before state.Snapshot, node *model.Node) {
	for n := range c.db.Networks() {
		if !n.Type.IsTunnel() {
			c.objects = append(c.objects, n)
		}
	}
	for name := range before.RoutersByGateway(node.Hostname) {
		c.add(model.KindRouter, name)
	}
	collect(c, c.db.PortsByDevice(node.IntegrationDPID()))
	for key := range before.PortStatusesByDevice(node.IntegrationDPID()) {
		c.add(model.KindPort, key)
	}
}
