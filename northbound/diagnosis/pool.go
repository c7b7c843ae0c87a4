package diagnosis

import (
	"net/netip"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// Pool is a range from which a network allocates.
type Pool struct {
	model.IPPool
	// Floating says that it is the floatingPool.
	Floating bool
	Free     int
}

// PoolsOf returns those of a network. A pool of one address is a placeholder, since ONOS requires the field.
func PoolsOf(db state.View, n *model.Network) (pools []Pool) {
	if first, last := decide.PoolRange(n); first != last {
		pools = append(pools, Pool{IPPool: model.IPPool{Start: first, End: last}, Free: int(decide.AddressPoolOf(db, n).Free())})
	}
	if n.HasFloatingPool() {
		pools = append(pools, Pool{IPPool: n.FloatingPool, Floating: true, Free: int(decide.FloatingPoolOf(db, n).Free())})
	}
	return pools
}

// FieldToWiden names the field that gives a network more addresses.
func FieldToWiden(n *model.Network) string {
	isHost := func(ip netip.Addr) bool { return ipam.Hosts(n.Prefix()).Contains(ip) }
	before, after := n.IPPool.Start.Prev(), n.IPPool.End.Next()
	if before == n.GatewayIP {
		before = before.Prev()
	}
	if after == n.GatewayIP {
		after = after.Next()
	}
	switch {
	case !n.IsTeams():
		return "ipPool"
	case isHost(before) || isHost(after):
		return "pool"
	}
	return "cidr"
}
