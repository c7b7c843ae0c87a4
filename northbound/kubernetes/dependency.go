package kubernetes

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// missingDependencies names the objects that a stored object needs and that do not exist. The handlers do
// not wait for these, because what is left still has rules.
func missingDependencies(db state.Snapshot, o model.Object) (out []string) {
	network := func(id string) {
		if db.Network(id) == nil {
			out = append(out, "network "+model.Shown(id))
		}
	}
	switch x := o.(type) {
	case *model.Router:
		for _, id := range x.Internal {
			network(id)
		}
		if x.External != nil {
			network(x.External.NetworkID)
		}
	case *model.LoadBalancer:
		network(x.NetworkID)
	case *model.FloatingIP:
		if p := db.PortOfFloatingIP(x); p != nil {
			network(p.NetworkID)
			for _, id := range missingGroups(db, p) {
				out = append(out, fmt.Sprintf("security group %s of VM %s", model.Shown(id), p.QualifiedVMName()))
			}
		} else if b := loadBalancerBehind(db, x); b != nil {
			if network(b.NetworkID); !hasWorkingMember(db, b, nil) {
				out = append(out, fmt.Sprintf("a member of load balancer %s that can serve", model.Shown(b.Name)))
			}
		}
	}
	return out
}

// missingGroups returns the security groups that a port names and that do not exist, if groups are enforced.
func missingGroups(db state.Snapshot, p *model.Port) []string {
	if !db.Policy().Enforced() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.SecurityGroups), func(id string) bool { return db.SecurityGroup(id) != nil })
}

// loadBalancerBehind returns the load balancer whose VIP a floating IP stands for, or nil.
func loadBalancerBehind(db state.Snapshot, f *model.FloatingIP) *model.LoadBalancer {
	r := db.Router(f.RouterName)
	for name := range db.LoadBalancersByVIP(f.FixedIP) {
		if b := db.LoadBalancer(name); r != nil && slices.Contains(r.Internal, b.NetworkID) {
			return b
		}
	}
	return nil
}

// hasWorkingMember reports whether a load balancer has a member that exists, is not down and waits for nothing.
func hasWorkingMember(db state.Snapshot, b *model.LoadBalancer, lacks []Lack) bool {
	return slices.ContainsFunc(b.Members, func(ip netip.Addr) bool {
		waits := slices.ContainsFunc(lacks, func(l Lack) bool { return l.Part == ip.String() })
		return !waits && db.LoadBalancerStatus(b.Name).HealthOf(ip).State != model.MemberDown && db.HolderOfAddress(b.NetworkID, ip) != nil
	})
}

// deletedDependencies returns the router of a floating IP if its VirtualRouter was deleted. The store keeps
// such a router for as long as a floating IP uses it.
func (m *mirror) deletedDependencies(db state.Snapshot, o *object) []Lack {
	f, ok := db.Get(o.kind.makes, o.wanted.Key()).(*model.FloatingIP)
	if !ok {
		return nil
	}
	r := db.Router(f.RouterName)
	if r == nil || r.Origin.Kind != routers.name || !m.objects[routers].synced() || m.holder(routers, r) != nil {
		return nil
	}
	return []Lack{{Kind: f.Kind(), Key: f.ID, For: fmt.Sprintf("router %s, whose %s was deleted; the router stays only while floating IPs use it", model.Shown(r.Name), routers.name)}}
}
