package explain

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/vmname"
)

// proximity ranks how well an interface fits the other end of a trace.
type proximity int

const (
	unrelated proximity = iota
	byDefaultRoute
	byRouter
	onLink
)

// withInterfaces replaces the name of a VM that has several ports by the MAC of the one that fits the other end best.
// If several fit equally, the name stays, and is refused as ambiguous.
func withInterfaces(db state.Snapshot, q api.TraceQuery) api.TraceQuery {
	if meansCluster(db, q.From) {
		return q
	}
	chosen := q
	if p := nearestPort(db, q.From, q.To); p != nil {
		chosen.From = p.Key()
	}
	if p := nearestPort(db, q.To, chosen.From); p != nil {
		chosen.To = p.Key()
	}
	return chosen
}

// nearestPort returns nil unless the name is that of one VM, and one of its several ports is nearest to the peer.
func nearestPort(db state.Snapshot, name, peer string) (nearest *model.Port) {
	ports := vmname.Ports(db, name)
	if len(ports) < 2 || !vmname.OfOneVM(ports) {
		return nil
	}
	best := unrelated
	for _, p := range ports {
		switch rank := proximityOf(db, p, peer); {
		case rank > best:
			best = rank
			nearest = p
		case rank == best:
			nearest = nil
		}
	}
	return nearest
}

func proximityOf(db state.Snapshot, p *model.Port, peer string) proximity {
	ip := parseAddress(peer)
	ports := vmname.Ports(db, peer)
	lb := loadBalancerNamed(db, peer)
	hasPeer := func(id string) bool {
		return contains(db.Network(id), ip) || lb != nil && lb.NetworkID == id ||
			slices.ContainsFunc(ports, func(other *model.Port) bool { return other.NetworkID == id })
	}
	n := db.Network(p.NetworkID)
	r := routerOf(db.View, p.NetworkID)
	switch {
	case hasPeer(p.NetworkID):
		return onLink
	case r != nil && slices.ContainsFunc(r.Internal, hasPeer), peer == outside && publicAddress(db, p.NetworkID, p.IP) != p.IP:
		return byRouter
	case n != nil && n.DefaultRoute:
		return byDefaultRoute
	}
	return unrelated
}

func contains(n *model.Network, ip netip.Addr) bool {
	return n != nil && (n.Prefix().Contains(ip) || n.CIDR6.Contains(ip))
}
