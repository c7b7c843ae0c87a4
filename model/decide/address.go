package decide

import (
	"net/netip"
	"strings"

	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// AddressPool tells which addresses of a network's ipPool may be allocated. They are IPv4 addresses inside
// of the network's prefix.
type AddressPool struct{ pool ipam.Pool }

// AddressPoolOf is the pool of a network. No address is free that has a holder in the network, or in
// another one of its address space. Nor is one that an object names there, because its next holder would get that
// object's traffic.
func AddressPoolOf(db state.View, n *model.Network) AddressPool {
	p := AddressPool{db.FreeIn(n, emptyPool(n))}
	p.Use(n.GatewayIP) // n need not be stored
	if n.EVPN.HasVNI() {
		for r := range db.EVPNRoutesIn(n.EVPN.VNI, model.RouteToMAC) {
			for _, ip := range r.Addresses {
				if r.IsRemote() && ip.Is4() {
					p.Use(ip)
				}
			}
		}
	}
	return p
}

// FloatingPoolOf is AddressPoolOf for floating IPs: the network's floatingPool, or its ipPool if it has none.
func FloatingPoolOf(db state.View, n *model.Network) AddressPool {
	if !n.HasFloatingPool() {
		return AddressPoolOf(db, n)
	}
	everywhere := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	return AddressPool{db.FreeIn(n, ipam.NewPool(everywhere, n.FloatingPool.Start, n.FloatingPool.End))}
}

// emptyPool is the pool of a network in which nobody has an address. The rules serve only IPv4.
func emptyPool(n *model.Network) ipam.Pool {
	if prefix := n.Prefix(); prefix.Addr().Is4() {
		return ipam.NewPool(prefix, n.IPPool.Start, n.IPPool.End)
	}
	return ipam.Pool{}
}

// PoolRange returns the first and the last address that a network's pool can give. They are invalid
// if it has none.
func PoolRange(n *model.Network) (first, last netip.Addr) {
	r := emptyPool(n).Range()
	return r.From(), r.To()
}

// InPool reports whether an address is one of a network's pool, free or not.
func InPool(n *model.Network, ip netip.Addr) bool { return emptyPool(n).Range().Contains(ip) }

// Usable reports whether an address that was allocated in a network still works there: it is a host
// address of the prefix, and not the gateway's. It may have left the pool.
func Usable(n *model.Network, ip netip.Addr) bool {
	return ipam.Hosts(n.Prefix()).Contains(ip) && ip != n.GatewayIP
}

// AddressRival returns a holder that keeps a Kubernetes object from getting an address on request. Holders for
// which own is true do not count. Routers, floating IPs and VIPs of REST and of ONOS's kinds may collide within
// one network, as in ONOS: there the rules prefer the older one, and two of them can swap their addresses.
func AddressRival(db state.View, h ipam.Holder, own func(ipam.Holder) bool) (rival ipam.Holder, ok bool) {
	for other := range db.AddressConflicts(h) {
		origin := model.OriginOf(db.HolderObject(other))
		ofTeams := strings.Contains(origin.Kind, ".")
		asInONOS := other.Network == h.Network && h.Role != ipam.Port && other.Role != ipam.Port && !ofTeams
		if !asInONOS && !own(other) {
			return other, true
		}
	}
	return rival, false
}

// Reserve takes the addresses that a port reserves out of the pool.
func (p AddressPool) Reserve(port *model.Port) {
	for _, ip := range port.ReservedAddresses() {
		p.Use(ip)
	}
}

// Use says that an address isn't free.
func (p AddressPool) Use(ip netip.Addr) { p.pool.Exclude(ip) }

// Size is how many addresses the pool has, and Free how many of them are free.
func (p AddressPool) Size() uint64 { return p.pool.Size() }

// Free is how many addresses are free.
func (p AddressPool) Free() uint64 { return p.pool.Free() }

// Next is the first free address at the place from or after it, where the first address of the
// pool follows on the last. ok is false if none is free.
func (p AddressPool) Next(from uint64) (ip netip.Addr, ok bool) { return p.pool.Next(from) }
