package decide

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// IPv6Address returns the IPv6 address of a port, load balancer or router in its network. ok is false if it has none.
func IPv6Address(db state.View, o model.Object) (h ipam.Holder, ok bool) {
	switch x := o.(type) {
	case *model.Port:
		h = ipam.Holder{Network: x.NetworkID, Role: ipam.Port, Addr: db.Network(x.NetworkID).Addressing6().OfPort(x)}
	case *model.LoadBalancer:
		h = ipam.Holder{Network: x.NetworkID, Role: ipam.VIP, Addr: db.Network(x.NetworkID).Addressing6().OfLoadBalancer(x)}
	case *model.Router:
		if e := x.External; e != nil {
			h = ipam.Holder{Network: e.NetworkID, Role: ipam.SNAT, Addr: db.Network(e.NetworkID).Addressing6().OfRouter(x)}
		}
	}
	h.Key = o.Key()
	return h, h.Addr.IsValid()
}

// IPv6Holders is db.AddressHolders with the holders of derived and link-local addresses, which the index lacks.
func IPv6Holders(db state.View, network string, ip netip.Addr) []ipam.Holder {
	n := db.Network(network)
	if n == nil || !ip.Is6() {
		return nil
	}
	candidates := slices.Collect(db.AddressHolders(network, model.EmbeddedIPv4(ip)))
	if p := db.Port(model.EmbeddedMAC(ip)); p != nil && slices.Contains(db.AddressSpace(n, func(other *model.Network) bool { return other.ID == p.NetworkID }), p.NetworkID) {
		candidates = append(candidates, ipam.Holder{Network: p.NetworkID, Role: ipam.Port, Key: p.Key()})
	}
	out := slices.Collect(db.AddressHolders(network, ip))
	for _, h := range candidates {
		if h.Addr = ip; hasDerived(db, h) && !slices.Contains(out, h) {
			out = append(out, h)
		}
	}
	return out
}

func hasDerived(db state.View, h ipam.Holder) bool {
	n, o := db.Network(h.Network), db.HolderObject(h)
	if n == nil || o == nil || !n.CIDR6.IsValid() {
		return false
	}
	if p, ok := o.(*model.Port); ok && h.Role == ipam.Port && p.LinkLocalAddress() == h.Addr {
		return true
	}
	own, _ := IPv6Address(db, o)
	return own == h || h.Role == ipam.Gateway && n.LinkLocalGateway() == h.Addr
}
