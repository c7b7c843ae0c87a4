// Package reserved finds the addresses that no VM may have, because kvnet itself responds for them.
package reserved

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

func holders(db state.View, network string, ip netip.Addr) []ipam.Holder {
	if ip.Is6() {
		return decide.IPv6Holders(db, network, ip)
	}
	return slices.Collect(db.AddressHolders(network, ip))
}

// Holder returns the use for which kvnet responds at an address in the address space of a network. A gateway address
// counts only if a router has its network, because otherwise a VM may be the gateway.
func Holder(db state.View, network string, ip netip.Addr) (holder ipam.Holder, ok bool) {
	for _, h := range holders(db, network, ip) {
		switch h.Role {
		case ipam.SNAT, ipam.VIP, ipam.Floating:
			return h, true
		case ipam.Gateway:
			routed := handlers.GatewayAddress(db, h.Network).IsValid()
			if ip.Is4() && routed || ip.Is6() && db.Network(h.Network).Addressing6().Served() && (routed || ip.IsLinkLocalUnicast()) {
				return h, true
			}
		}
	}
	return holder, false
}

// Conflict is a reserved address that a port has as its own.
type Conflict struct {
	ipam.Holder
	// Field is the port's field that sets the address.
	Field string
	// Stored says that the stored port has the address already.
	Stored bool
}

// OfPort returns the conflicts of a port's addresses, including a derived IPv6 address. stored may be nil.
func OfPort(db state.View, p, stored *model.Port) (out []Conflict) {
	a := db.Network(p.NetworkID).Addressing6()
	for _, ip := range slices.Compact([]netip.Addr{p.IP, a.OfPort(p)}) {
		h, ok := Holder(db, p.NetworkID, ip)
		if !ok {
			continue
		}
		c := Conflict{h, "ipAddress6", stored != nil && stored.NetworkID == p.NetworkID && (stored.IP == ip || a.OfPort(stored) == ip)}
		if ip == p.IP {
			c.Field = "ipAddress"
		}
		out = append(out, c)
	}
	return out
}

// Ports returns the ports whose own address an object has reserved. A router reserves the gateway addresses of its networks.
func Ports(db state.View, o model.Object) (out []*model.Port) {
	if o.Kind() == model.KindPort {
		return nil
	}
	claims := db.AddressesOf(o)
	if h, ok := decide.IPv6Address(db, o); ok {
		claims = append(claims, h)
	}
	if r, ok := o.(*model.Router); ok {
		for _, id := range r.Internal {
			claims = append(claims, db.AddressesOf(db.Get(model.KindNetwork, id))...)
		}
	}
	for _, claim := range claims {
		if claim.Role == ipam.NextHop || claim.Role == ipam.Gateway && claim.Addr.Is4() && !handlers.GatewayAddress(db, claim.Network).IsValid() {
			continue // it reserves nothing, and thousands of objects may share it
		}
		if _, ok := Holder(db, claim.Network, claim.Addr); !ok {
			continue
		}
		for _, h := range holders(db, claim.Network, claim.Addr) {
			if p := db.PortByKey(h.Key); h.Role == ipam.Port && !slices.Contains(out, p) {
				out = append(out, p)
			}
		}
	}
	return out
}
