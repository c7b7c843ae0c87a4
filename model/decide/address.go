package decide

import (
	"encoding/binary"
	"net/netip"

	"kvnet/model"
	"kvnet/model/state"
)

// pointToPoint is the length from which a prefix has no network or broadcast address (RFC 3021).
const pointToPoint = 31

// AddressPool tells which addresses of a network's ipPool may be given to a port. They are
// IPv4 addresses inside of the network's prefix.
type AddressPool struct {
	first uint32
	size  uint64
	used  map[uint32]bool
}

// AddressPoolOf is the pool of a network. Nothing has two addresses: neither that of another
// port, nor the gateway's, a balancer's or a router's is free.
func AddressPoolOf(db state.View, n *model.Network) AddressPool {
	p := emptyPool(n)
	p.Use(n.GatewayIP)
	for port := range db.PortsByNetwork(n.ID) {
		p.Reserve(port)
	}
	for b := range db.LoadBalancersByNetwork(n.ID) {
		p.Use(b.VIP)
	}
	for r := range db.RoutersByExternal(n.ID) {
		p.Use(r.SNATIP())
		if r.Peer != nil {
			p.Use(r.Peer.IP)
		}
		for f := range db.FloatingIPsByRouter(r.Name) {
			p.Use(f.FloatingIP)
		}
	}
	return p
}

// FreeAddress returns what Next(from) of the network's pool returns after Reserve(port). It looks up
// each candidate instead of reading the whole network. size is the Size of the pool.
func FreeAddress(db state.View, n *model.Network, port *model.Port, from uint64) (ip netip.Addr, size uint64) {
	p := emptyPool(n)
	p.Use(n.GatewayIP)
	p.Reserve(port)
	for i := range p.size {
		candidate := p.first + uint32((from%p.size+i)%p.size)
		if !p.used[candidate] && !taken(db, n.ID, address(candidate)) {
			return address(candidate), p.size
		}
	}
	return netip.Addr{}, p.size
}

// taken reports whether AddressPoolOf finds an object with that address in a network.
func taken(db state.View, networkID string, ip netip.Addr) bool {
	for range db.PortsByAddress(networkID, ip) {
		return true
	}
	for range db.PortsByAllowedAddress(networkID, ip) {
		return true
	}
	for name := range db.LoadBalancersByVIP(ip) {
		if db.LoadBalancer(name).NetworkID == networkID {
			return true
		}
	}
	attached := func(r *model.Router) bool { return r != nil && r.External != nil && r.External.NetworkID == networkID }
	for r := range db.RoutersByPeer(ip.String()) {
		if attached(r) {
			return true
		}
	}
	for f := range db.FloatingIPsByAddress(ip) {
		if attached(db.Router(f.RouterName)) {
			return true
		}
	}
	return db.RouterBySNAT(networkID, ip) != nil
}

// emptyPool is the pool of a network in which nobody has an address.
func emptyPool(n *model.Network) AddressPool {
	p := AddressPool{used: map[uint32]bool{}}
	prefix, start, end := n.Prefix(), n.IPPool.Start, n.IPPool.End
	if !prefix.IsValid() || !prefix.Addr().Is4() || !start.Is4() || !end.Is4() {
		return p
	}
	network := number(prefix.Addr())
	broadcast := network | uint32(uint64(1)<<(32-prefix.Bits())-1)
	first := max(network, min(number(start), number(end)))
	last := min(broadcast, max(number(start), number(end)))
	if first > last {
		return p
	}
	p.first, p.size = first, uint64(last-first)+1
	if prefix.Bits() < pointToPoint {
		p.use(network)
		p.use(broadcast)
	}
	return p
}

// PoolRange returns the first and the last address that a network's pool can give. They are invalid
// if it has none.
func PoolRange(n *model.Network) (first, last netip.Addr) {
	p := emptyPool(n)
	first, ok := p.Next(0)
	if !ok {
		return first, last
	}
	end := p.first + uint32(p.size-1)
	if p.used[end] { // the broadcast address
		end--
	}
	return first, address(end)
}

// Reserve takes the addresses that a port reserves out of the pool.
func (p AddressPool) Reserve(port *model.Port) {
	p.Use(port.IP)
	if len(port.AllowedAddresses) == 0 {
		return // the usual case needs no allocation
	}
	for _, ip := range port.ReservedAddresses() {
		p.Use(ip)
	}
}

// Use says that an address isn't free.
func (p AddressPool) Use(ip netip.Addr) {
	if ip.Is4() {
		p.use(number(ip))
	}
}

func (p AddressPool) use(n uint32) {
	if n >= p.first && uint64(n-p.first) < p.size {
		p.used[n] = true
	}
}

// Size is how many addresses the pool has, and Free how many of them are free.
func (p AddressPool) Size() uint64 { return p.size }

// Free is how many addresses are free.
func (p AddressPool) Free() uint64 { return p.size - uint64(len(p.used)) }

// Next is the first free address at the place from or after it, where the first address of the
// pool follows on the last. ok is false if none is free.
func (p AddressPool) Next(from uint64) (ip netip.Addr, ok bool) {
	if p.Free() == 0 {
		return netip.Addr{}, false
	}
	for i := from % p.size; ; i = (i + 1) % p.size {
		if n := p.first + uint32(i); !p.used[n] {
			return address(n), true
		}
	}
}

func number(ip netip.Addr) uint32 {
	b := ip.As4()
	return binary.BigEndian.Uint32(b[:])
}

func address(n uint32) netip.Addr {
	return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, n)))
}
