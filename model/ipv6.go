package model

import (
	"crypto/sha256"
	"net/netip"

	"kvnet/internal/fieldtext"
)

// In a network with cidr6, the IPv6 address of a port, a VIP or a router is that prefix followed by its IPv4 address,
// unless a client sets another one. So one allocation serves both families, an address survives a new MAC, and adding
// cidr6 to a network writes none of its ports.

// IPv6Mode says how the VMs of a network get their IPv6 addresses.
type IPv6Mode string

// The modes. A network without one uses DHCPv6.
const (
	ModeDHCPv6 IPv6Mode = "DHCPv6"
	ModeSLAAC  IPv6Mode = "SLAAC"
	// ModeExternal leaves router advertisements to a router outside kvnet.
	ModeExternal IPv6Mode = "External"
)

const (
	// Prefix6Bits is the length of every cidr6.
	Prefix6Bits = 64
	// MinMTU6 is the smallest MTU that IPv6 allows.
	MinMTU6 = 1280
)

var (
	// LinkLocal is the prefix of link-local IPv6 addresses.
	LinkLocal = netip.MustParsePrefix("fe80::/64")
	// DerivedVIP6 is the VIP6 of a load balancer whose IPv6 address follows from its VIP.
	DerivedVIP6 = netip.IPv6Unspecified()
)

// UniqueLocalPrefix returns a unique local /64 (RFC 4193) that depends only on a network's id.
func UniqueLocalPrefix(network string) netip.Prefix {
	sum := sha256.Sum256([]byte("cidr6 of " + network))
	sum[0] = 0xfd
	return netip.PrefixFrom(netip.AddrFrom16([16]byte(sum[:16])), Prefix6Bits).Masked()
}

// WithIPv4 returns the address of an IPv6 prefix that ends with an IPv4 address. It is invalid if either is missing.
func WithIPv4(prefix netip.Prefix, ip netip.Addr) netip.Addr {
	if !prefix.IsValid() || !ip.Is4() {
		return netip.Addr{}
	}
	b, low := prefix.Addr().As16(), ip.As4()
	copy(b[12:], low[:])
	return netip.AddrFrom16(b)
}

// EmbeddedIPv4 is the inverse of WithIPv4.
func EmbeddedIPv4(ip netip.Addr) netip.Addr {
	b := ip.As16()
	return netip.AddrFrom4([4]byte(b[12:]))
}

// WithMAC returns the address of an IPv6 prefix that SLAAC forms from a MAC (modified EUI-64, RFC 4291).
func WithMAC(prefix netip.Prefix, m MAC) netip.Addr {
	b := prefix.Addr().As16()
	copy(b[8:], []byte{m[0] ^ 2, m[1], m[2], 0xff, 0xfe, m[3], m[4], m[5]})
	return netip.AddrFrom16(b)
}

// EmbeddedMAC is the inverse of WithMAC.
func EmbeddedMAC(ip netip.Addr) MAC {
	b := ip.As16()
	return MAC{b[8] ^ 2, b[9], b[10], b[13], b[14], b[15]}
}

// Addressing6 is what the IPv6 addresses in a network follow from. It is zero if the network has no IPv6.
type Addressing6 struct {
	Prefix netip.Prefix
	Mode   IPv6Mode
}

// Addressing6 returns the network's. n may be nil.
func (n *Network) Addressing6() Addressing6 {
	switch {
	case n == nil || !n.CIDR6.IsValid():
		return Addressing6{}
	case n.IPv6Mode == "":
		return Addressing6{n.CIDR6, ModeDHCPv6}
	}
	return Addressing6{n.CIDR6, n.IPv6Mode}
}

// Served reports whether kvnet advertises the prefix, and its routers route it.
func (a Addressing6) Served() bool { return a.Prefix.IsValid() && a.Mode != ModeExternal }

// OfPort returns the IPv6 address of a port, which is invalid without a prefix.
func (a Addressing6) OfPort(p *Port) netip.Addr {
	switch {
	case !a.Prefix.IsValid():
		return netip.Addr{}
	case a.Prefix.Contains(p.IP6):
		return p.IP6
	case a.Prefix.Contains(p.IP): // ONOS lets ipAddress be of IPv6
		return p.IP
	case a.Mode == ModeDHCPv6 && p.IP.Is4():
		return WithIPv4(a.Prefix, p.IP)
	}
	return WithMAC(a.Prefix, p.MAC)
}

// OfLoadBalancer returns the IPv6 VIP of a load balancer, which is invalid if it has none.
func (a Addressing6) OfLoadBalancer(l *LoadBalancer) netip.Addr {
	switch {
	case l.VIP6 == DerivedVIP6:
		return WithIPv4(a.Prefix, l.VIP)
	case a.Prefix.Contains(l.VIP6):
		return l.VIP6
	}
	return netip.Addr{}
}

// OfRouter returns the IPv6 address of a router in its external network, which is invalid without RouteExternal6.
func (a Addressing6) OfRouter(r *Router) netip.Addr {
	switch {
	case !r.RouteExternal6 || r.External == nil:
		return netip.Addr{}
	case a.Prefix.Contains(r.External.IP6):
		return r.External.IP6
	}
	return WithIPv4(a.Prefix, r.SNATIP())
}

// Gateway6 returns the network's IPv6 gateway address, by default the first of its prefix. It is invalid without IPv6.
func (n *Network) Gateway6() netip.Addr {
	if n.GatewayIP6.IsValid() || !n.CIDR6.IsValid() {
		return n.GatewayIP6
	}
	return n.CIDR6.Addr().Next()
}

// LinkLocalGateway returns the address from which kvnet advertises a network's router. It is the same for any
// router, and no other network on the wire has it.
func (n *Network) LinkLocalGateway() netip.Addr { return WithIPv4(LinkLocal, n.GatewayIP) }

// LinkLocalAddress returns the link-local address that the port's MAC yields.
func (p *Port) LinkLocalAddress() netip.Addr { return WithMAC(LinkLocal, p.MAC) }

// isHost6 reports whether an IPv6 address can be a host's beyond its link.
func isHost6(ip netip.Addr) bool { return ip.Is6() && !ip.Is4In6() && ip.IsGlobalUnicast() }

// validateHost6 adds a fault if a field is set, and is no such address.
func validateHost6(f *Faults, field string, ip netip.Addr) {
	if ip.IsValid() && !isHost6(ip) {
		f.Add("%s %s is not a global or unique local IPv6 address", field, ip)
	}
}

// ValidateCIDR6 checks Network.CIDR6.
func ValidateCIDR6(p netip.Prefix, f *Faults) {
	switch {
	case !isHost6(p.Addr()):
		f.Add("cidr6 %s is not a global or unique local IPv6 prefix", p)
	case p.Bits() != Prefix6Bits:
		f.Add("cidr6 %s must have the length %d", p, Prefix6Bits)
	case p != p.Masked():
		f.Add("cidr6 %s has host bits: write %s", p, p.Masked())
	}
}

func (n *Network) validateIPv6(f *Faults) {
	if !n.CIDR6.IsValid() && n.CIDR6From == "" {
		if n.GatewayIP6.IsValid() || n.IPv6Mode != "" {
			f.Add("gatewayIp6 and ipv6Mode need cidr6")
		}
		return
	}
	if n.CIDR6.IsValid() {
		ValidateCIDR6(n.CIDR6, f)
	}
	if !n.Prefix().Addr().Is4() || !n.GatewayIP.Is4() {
		f.Add("cidr6 needs an IPv4 cidr and gatewayIp")
	}
	if n.MTU < MinMTU6 {
		f.Add("mtu %d is below %d, the minimum of IPv6", n.MTU, MinMTU6)
	}
	external := n.IPv6Mode == ModeExternal
	if external && n.Type.IsTunnel() && n.EVPN == nil {
		f.Add("ipv6Mode %s needs a FLAT or VLAN network, or evpn, where a router outside kvnet can advertise itself", ModeExternal)
	}
	switch gateway := n.GatewayIP6; {
	case !gateway.IsValid(), external && LinkLocal.Contains(gateway):
	case !n.CIDR6.Contains(gateway) || gateway == n.CIDR6.Addr():
		f.Add("gatewayIp6 %s is not a host address in cidr6; only with ipv6Mode %s may it be link-local", gateway, ModeExternal)
	}
}

// AdvertisesRoute reports whether router advertisements can carry an IPv6 host route: it is on-link, or through the gateway.
func (n *Network) AdvertisesRoute(r HostRoute) bool {
	return r.Destination.Addr().Is6() && (!r.Nexthop.IsValid() || r.Nexthop == n.Gateway6())
}

// LintIPv6Routes warns of a host route that router advertisements cannot carry.
func LintIPv6Routes(n *Network) fieldtext.List {
	for i, r := range n.HostRoutes {
		if n.CIDR6.IsValid() && r.Destination.Addr().Is6() && !n.AdvertisesRoute(r) {
			return fieldtext.One("{hostRoutes[%d]} has no effect: the {nexthop} of an IPv6 route must be absent or the gateway %s", i, n.Gateway6())
		}
	}
	return nil
}

// Member is a member of a load balancer in one family. A member that is listed by its IPv4 address also serves the IPv6
// VIP, at the IPv6 address of its port.
type Member struct {
	Listed netip.Addr
	Family Family
}

// MembersByFamily returns each member once for each family that it serves.
func (l *LoadBalancer) MembersByFamily() []Member {
	out := make([]Member, 0, len(l.Members))
	for _, ip := range l.Members {
		if ip.Is4() || !l.VIP6.IsValid() {
			out = append(out, Member{ip, IPv4})
		}
		if l.VIP6.IsValid() {
			out = append(out, Member{ip, IPv6})
		}
	}
	return out
}

// IPv6Group is the group with the IPv6 members of the load balancer with that group. The groups that load balancers
// are given take the lowest quarter of the ids.
func IPv6Group(id uint32) uint32 { return id + 0x400000 }
