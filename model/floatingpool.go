package model

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// Contains reports whether an address lies between the ends of the pool, which must be in order.
func (p IPPool) Contains(ip netip.Addr) bool { return netipx.IPRangeFrom(p.Start, p.End).Contains(ip) }

// Overlaps reports whether the pool has an address of a prefix. Its ends must be in order.
func (p IPPool) Overlaps(prefix netip.Prefix) bool {
	return netipx.IPRangeFrom(p.Start, p.End).Overlaps(netipx.RangeOfPrefix(prefix))
}

// Intersect returns the addresses that both pools have, or the zero pool. Their ends must be in order.
func (p IPPool) Intersect(other IPPool) IPPool {
	if other.Contains(p.Start) {
		p, other = other, p
	}
	switch {
	case !p.Contains(other.Start):
		return IPPool{}
	case p.Contains(other.End):
		return other
	}
	return IPPool{Start: other.Start, End: p.End}
}

func (p IPPool) isUnicast() bool {
	reserved := []string{"0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/3"}
	return !slices.ContainsFunc(reserved, func(prefix string) bool { return p.Overlaps(netip.MustParsePrefix(prefix)) })
}

// HasFloatingPool reports whether floating IPs are allocated outside the network's prefix. n may be nil.
func (n *Network) HasFloatingPool() bool { return n != nil && n.FloatingPool != IPPool{} }

// InPrefixOrFloatingPool reports whether an address lies in the network's cidr or its floatingPool. n may be nil.
func (n *Network) InPrefixOrFloatingPool(ip netip.Addr) bool {
	return n != nil && (n.Prefix().Contains(ip) || n.FloatingPool.Contains(ip))
}

func (n *Network) validateFloatingPool(f *Faults) {
	pool := n.FloatingPool
	switch {
	case !n.HasFloatingPool():
	case !pool.Start.Is4() || !pool.End.Is4():
		f.Add("floatingPool %s to %s is not a range of IPv4 addresses: IPv6 has no floating IPs", pool.Start, pool.End)
	case pool.End.Less(pool.Start):
		f.Add("floatingPool starts at %s, after its end %s", pool.Start, pool.End)
	case !pool.isUnicast():
		f.Add("floatingPool %s to %s is not a range of unicast addresses", pool.Start, pool.End)
	case pool.Overlaps(n.Prefix()):
		f.Add("floatingPool %s to %s overlaps cidr %s: it is for addresses outside the network's prefix", pool.Start, pool.End, n.Prefix())
	case n.IsNodeEgress():
		f.Add("floatingPool cannot be set with physicalNetwork %s, which nobody outside can reach", NodeEgress)
	}
}
