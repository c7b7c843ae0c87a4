package handlers

import (
	"net/netip"

	"kvnet/handlers/internal/waitfor"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// GatewayAddress returns the address at which a router answers in a network. It is invalid if no router
// has the network: then a VM may be the gateway.
func GatewayAddress(db state.View, network string) netip.Addr {
	return gatewayAddresses.Of(db, network)
}

var gatewayAddresses = state.NewFamilyFact(func(db state.View, network string) netip.Addr {
	if n := NetworkOf(db, network); n != nil {
		for range db.RoutersByInternal(network) {
			return n.GatewayIP
		}
	}
	return netip.Addr{}
})

// GatewayAddressesOf returns the addresses at which a router of a network answers: the gateway address, and for IPv6
// also the link-local one.
func GatewayAddressesOf(db state.View, n *model.Network) []netip.Addr {
	switch {
	case db.Family() == model.IPv6 && LinkLocalGateway(db, n.ID).IsValid():
		return []netip.Addr{n.GatewayIP, LinkLocalGateway(db, n.ID)}
	case db.Family().Has(n.GatewayIP):
		return []netip.Addr{n.GatewayIP}
	}
	return nil
}

// LinkLocalGateway returns the source address of the router advertisements of an existing network.
func LinkLocalGateway(db state.View, network string) netip.Addr {
	return NetworkOf(db.In(model.IPv4), network).LinkLocalGateway()
}

// CheckAddress says who else has a port's address, so that the port can't use it. It is empty if the
// port can.
func CheckAddress(db state.View, p *model.Port) *model.Problem {
	if !p.IP.IsValid() {
		return nil
	}
	if holder := db.HolderOfAddress(p.NetworkID, p.IP); holder != nil && holder.MAC != p.MAC {
		return waitfor.Another(model.KindPort, p.Key(), db.Family().Field("ipAddress"), "another address for port %s, because the older %s has %s", p.MAC, model.NameFor(p, holder), p.IP)
	}
	for _, s := range services.Of(db, p.NetworkID) {
		if s.ip == p.IP && s.created < p.Created {
			return waitfor.Another(model.KindPort, p.Key(), db.Family().Field("ipAddress"), "another address for port %s, because the older %s has %s", p.MAC, s.holder, p.IP)
		}
	}
	return nil
}

// service is an address of a network at which a router answers.
type service struct {
	ip      netip.Addr
	holder  string
	created int64
}

var services = state.NewFamilyFact(func(db state.View, network string) (out []service) {
	for r := range db.RoutersByInternal(network) {
		out = append(out, service{GatewayAddress(db, network), "router " + r.Name, r.Created})
	}
	for lb := range db.LoadBalancersByNetwork(network) {
		out = append(out, service{lb.VIP, "load balancer " + lb.Name, lb.Created})
	}
	return out
})

// OwnAddress returns a port's address in the view's family. It is invalid if the port has none that it can use.
func OwnAddress(db state.View, p *model.Port) netip.Addr {
	if !db.Family().Has(p.IP) || CheckAddress(db, p) != nil {
		return netip.Addr{}
	}
	return p.IP
}

// AllowedPrefixes returns the IPv4 prefixes that a port may use besides its own address.
func AllowedPrefixes(p *model.Port) []netip.Prefix { return AllowedPrefixesIn(model.IPv4, p) }

// AllowedPrefixesIn is AllowedPrefixes for a port of a family's view.
func AllowedPrefixesIn(f model.Family, p *model.Port) (out []netip.Prefix) {
	if p.Addressless() {
		out = append(out, netip.PrefixFrom(netip.IPv4Unspecified(), 0))
	}
	for _, a := range p.AllowedAddresses {
		if f.Has(a.Addr()) {
			out = append(out, a.Masked())
		}
	}
	return dedup.List(out)
}

// MatchPrefix returns a prefix as a match wants it: one that holds all addresses is absent.
func MatchPrefix(p netip.Prefix) netip.Prefix {
	if p.Bits() == 0 {
		return netip.Prefix{}
	}
	return p
}

// WithAddress returns p as if ip were its own address. Rules for a virtual address are those of such a port.
func WithAddress(p *model.Port, ip netip.Addr) *model.Port {
	if p == nil || p.IP == ip {
		return p
	}
	virtual := *p
	virtual.IP = ip
	return &virtual
}

// VirtualAddresses returns the virtual addresses that a port holds.
func VirtualAddresses(db state.View, p *model.Port) (out []netip.Addr) {
	if st := db.PortStatus(p); st != nil {
		for _, ip := range st.VirtualIPs {
			if !db.Family().Has(ip) {
				continue
			}
			if holder := db.HolderOfAddress(p.NetworkID, ip); holder != nil && holder.MAC == p.MAC && ip != p.IP {
				out = append(out, ip)
			}
		}
	}
	return out
}

// ForwardsDHCP reports whether a port's DHCP requests go to a server in its network instead of kvnet.
func ForwardsDHCP(db state.View, p *model.Port) bool {
	n := NetworkOf(db, p.NetworkID)
	return n != nil && !n.ServesDHCP() || p.Addressless()
}

// DHCPRequest and DHCPResponse match what DHCP clients and servers send.
var (
	DHCPRequest  = flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoUDP, TPSrc: flow.ExactPort(68), TPDst: flow.ExactPort(67)}
	DHCPResponse = flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoUDP, TPSrc: flow.ExactPort(67), TPDst: flow.ExactPort(68)}
)
