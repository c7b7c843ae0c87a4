package isolation

import (
	"net/netip"
	"slices"
)

// ipv6Mode is that of a network.
type ipv6Mode string

const (
	ipv4Only     ipv6Mode = ""
	modeDHCPv6   ipv6Mode = "DHCPv6"
	modeSLAAC    ipv6Mode = "SLAAC"
	modeExternal ipv6Mode = "External"
)

// isServed reports whether kvnet advertises and routes the prefix.
func (m ipv6Mode) isServed() bool { return m == modeDHCPv6 || m == modeSLAAC }

var linkLocal = netip.MustParsePrefix("fe80::/64")

// address6 returns the IPv6 address that goes with an IPv4 one, so tenants have equal prefixes in both families.
func address6(ip netip.Addr) netip.Addr {
	b := ip.As4()
	return netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, b[0], b[1], b[2], 12: b[0], b[1], b[2], b[3]})
}

// prefix6 covers the address6 of each address of a prefix. A /24 becomes a /64.
func prefix6(p netip.Prefix) netip.Prefix {
	bits := 64
	if p.Bits() < 24 {
		bits = 32 + p.Bits()
	} else if p.Bits() > 24 {
		bits = 96 + p.Bits()
	}
	return netip.PrefixFrom(address6(p.Addr()), bits).Masked()
}

func prefixes6(all []netip.Prefix) (out []netip.Prefix) {
	for _, p := range all {
		out = append(out, prefix6(p))
	}
	return out
}

// eui64 returns the address that SLAAC forms.
func eui64(p netip.Prefix, m mac) netip.Addr {
	return netip.AddrFrom16([16]byte(append(p.Addr().AsSlice()[:8], m[0]^2, m[1], m[2], 0xff, 0xfe, m[3], m[4], m[5])))
}

func (p *port) linkLocal() netip.Addr { return eui64(linkLocal, p.mac) }

// ip6 returns the IPv6 address of a port of the IPv4 topology. In an IPv4-only network, it is what the port would forge.
func (p *port) ip6() netip.Addr {
	if n := p.network; n.mode == modeSLAAC || n.mode == modeExternal {
		return eui64(prefix6(n.cidr), p.mac)
	}
	return address6(p.ip)
}

// gatewayAddresses returns the global and the link-local address of the gateway of a network in the IPv6 topology.
func (n *network) gatewayAddresses() []netip.Addr {
	b := n.ipv4.address(gatewayHost).As4()
	return []netip.Addr{n.address(gatewayHost), netip.AddrFrom16([16]byte{0xfe, 0x80, 12: b[0], b[1], b[2], b[3]})}
}

// addr and prefix translate IPv4 constants into the topology's family.
func (t *topology) addr(ip netip.Addr) netip.Addr {
	if t.isIPv6 {
		return address6(ip)
	}
	return ip
}

func (t *topology) prefix(p netip.Prefix) netip.Prefix {
	if t.isIPv6 {
		return prefix6(p)
	}
	return p
}

func (t *topology) typeIP() uint16 {
	if t.isIPv6 {
		return typeIPv6
	}
	return typeIPv4
}

// drawIPv6 makes most networks dual-stack. Groups, ports and routers often allow something else than in IPv4.
func (t *topology) drawIPv6(d dice) {
	// Dealing from decks puts every mode into every topology.
	tunnels, providers := []ipv6Mode{ipv4Only, modeSLAAC, modeDHCPv6}, []ipv6Mode{modeExternal, ipv4Only, modeSLAAC, modeDHCPv6}
	for _, i := range d.Perm(len(t.networks)) {
		switch n := t.networks[i]; {
		case !t.works(n), n == t.routers[0].nexthop.network, slices.Contains([]string{"red1", "red2", "blue1"}, n.id), slices.Contains(peerNetworks, n.id):
			n.mode = modeDHCPv6
		case n.isTunnel():
			n.mode, tunnels = tunnels[0], append(tunnels[1:], tunnels[0])
		default:
			n.mode, providers = providers[0], append(providers[1:], providers[0])
		}
	}
	for i, g := range t.groups {
		like := g
		if i > 0 && d.oneIn(3) {
			like = pick(d, t.groups)
		}
		for _, r := range like.rules {
			if r.prefix.IsValid() {
				r.prefix = prefix6(r.prefix)
			}
			g.rules6 = append(g.rules6, r)
		}
	}
	for _, p := range t.ports {
		if r := p.network.router; r != nil && r.nexthop == p || !d.oneIn(4) {
			p.allowed6 = prefixes6(p.allowed)
		}
	}
	for i, r := range t.routers[:4] {
		r.routeExternal6 = i == 1 || d.oneIn(2)
	}
}

// inIPv6 returns a copy with the IPv6 addresses and settings in place of IPv4's, so that one oracle serves both families.
func (t *topology) inIPv6() *topology {
	t6 := &topology{gateways: t.gateways, policies: t.policies, envs: t.envs, vrf: t.vrf, isIPv6: true}
	networks, groups := copyAll(&t6.networks, t.networks), copyAll(&t6.groups, t.groups)
	ports, routers := copyAll(&t6.ports, t.ports), copyAll(&t6.routers, t.routers)
	for n4, n := range networks {
		n.ipv4, n.cidr, n.router, n.member = n4, prefix6(n.cidr), nil, nil
		if n.mode.isServed() {
			n.router, n.member = routers[n4.router], ports[n4.member]
		}
	}
	for _, g := range groups {
		g.rules = slices.Clone(g.rules6)
		for i, r := range g.rules {
			g.rules[i].remote = groups[r.remote]
		}
	}
	for p4, p := range ports {
		p.network, p.ip, p.allowed, p.floating, p.groups = networks[p.network], p4.ip6(), p.allowed6, netip.Addr{}, nil
		for _, g := range p4.groups {
			p.groups = append(p.groups, groups[g])
		}
	}
	for r4, r := range routers {
		r.snat, r.routeExternal, r.nexthop = netip.Addr{}, r.routeExternal6, ports[r4.nexthop6()]
	}
	for _, x := range t.peerings {
		x.cidrs = x.cidrs6
		t6.peerings = append(t6.peerings, x)
	}
	return t6
}

// nexthop6 returns the port of the router's static IPv6 route, or nil.
func (r *router) nexthop6() *port {
	if r.nexthop != nil && r.nexthop.network.mode.isServed() {
		return r.nexthop
	}
	return nil
}

// copyAll appends a copy of each object to a list, and returns the copies by their originals.
func copyAll[T any](to *[]*T, originals []*T) map[*T]*T {
	copies := map[*T]*T{}
	for _, o := range originals {
		copies[o] = new(*o)
		*to = append(*to, copies[o])
	}
	return copies
}
