package isolation

import (
	"net/netip"
	"slices"
)

// This file has the part of the oracle that has no counterpart in IPv4.

// lacksFamily reports whether a network of the IPv6 topology is IPv4-only. Its ports send and receive nothing there.
func (n *network) lacksFamily() bool { return n.ipv4 != nil && n.mode == ipv4Only }

// hasLANRouter reports whether the IPv6 router of a network, if any, is a host on its wire.
func (n *network) hasLANRouter() bool { return !n.isTunnel() && n.router == nil }

func (n *network) isVIP(ip netip.Addr) bool { return n.member != nil && ip == n.address(vipHost) }

func (t *topology) owns(p *port, ip netip.Addr) bool {
	return slices.ContainsFunc(p.macs(), func(m mac) bool { return t.ownsAt(p, m, ip) })
}

// ownsAt reports whether an address belongs to one of a port's MACs.
func (t *topology) ownsAt(p *port, m mac, ip netip.Addr) bool {
	return ip == eui64(linkLocal, m) || m == p.mac && t.owner(p.network, ip) == p
}

// mayClaimSource is mayClaim for the source of a frame, which must not be that of another machine in the same VM.
func (t *topology) mayClaimSource(p *port, f frame) bool {
	return t.ownsAt(p, f.src, f.srcIP) || !t.owns(p, f.srcIP) && t.mayClaim(p, f.srcIP)
}

// mayClaim reports whether a port's neighbours may learn from it that it has an address.
func (t *topology) mayClaim(p *port, ip netip.Addr) bool {
	n := p.network
	taken := slices.Contains(n.gatewayAddresses(), ip) || n.isVIP(ip) || slices.ContainsFunc(t.portsOf(n), func(o *port) bool { return t.owns(o, ip) })
	return t.owns(p, ip) || !taken && (p.allows(ip) || n.isTunnel() && linkLocal.Contains(ip))
}

// withSafeSource replaces a link-local source on a shared wire, which may be a stranger's, in the messages
// that a guest needs and from which neighbours learn.
func (t *topology) withSafeSource(f frame) frame {
	switch p := f.vm; {
	case p == nil || p.network.isTunnel():
	case f.icmpType == neighbourSolicitation && f.src == p.mac && t.hasUnsafeSource(f):
		f.srcIP = p.ip
	case f.icmpType == neighbourAdvertisement && p.allowed != nil && t.hasUnsafeSource(f):
		f.srcIP = p.ip
		f.isRewritten = true
	case f.icmpType == routerSolicitation && p.network.mode.isServed() && (linkLocal.Contains(f.srcIP) || f.srcIP.IsUnspecified()):
		f.srcIP = p.linkLocal()
		f.isRewritten = true
	}
	return f
}

func (t *topology) hasUnsafeSource(f frame) bool {
	return linkLocal.Contains(f.srcIP) && f.srcIP != eui64(linkLocal, f.src) && t.owns(f.vm, f.vm.ip)
}

// passesPortSecurity6 is for a frame with one of the port's MACs. Extension headers change nothing.
func (t *topology) passesPortSecurity6(p *port, f frame) bool {
	switch {
	case f.icmpType == routerAdvertisement, f.icmpType == redirect, f.udpPort == dhcpClientPort, f.sourcePort == dhcpServerPort,
		f.wrapping.hidesMessage(),
		f.wrapping.isFragment() && f.ttl == onLinkHopLimit,
		len(f.linkAddrs) > 1, len(f.linkAddrs) == 1 && !slices.Contains(p.macs(), f.linkAddrs[0]),
		f.icmpType == neighbourAdvertisement && !t.mayClaim(p, f.target):
		return false
	case f.isRewritten:
		return true
	case f.srcIP.IsUnspecified(): // what a guest sends before it has an address
		return f.icmpType == neighbourSolicitation || f.icmpType == routerSolicitation || f.icmpType == listenerReport
	case f.icmpType == neighbourSolicitation:
		return t.mayClaimSource(p, f)
	case f.icmpType == routerSolicitation:
		return t.mayClaimSource(p, f) && linkLocal.Contains(f.srcIP)
	case f.icmpType == listenerReport && !p.network.isTunnel() && linkLocal.Contains(f.srcIP):
		return true
	}
	return t.mayClaimSource(p, f) || p.allows(f.srcIP)
}

// isOnlyForKvnet reports whether a VM's frame is a request that no other server may see.
func (f frame) isOnlyForKvnet() bool {
	n := f.vm.network
	return n.mode.isServed() && (f.udpPort == dhcpServerPort || f.icmpType == routerSolicitation && !n.hasLANRouter())
}

// needsNoRule reports whether a frame passes all policies and groups in a network: IPv6 needs it, and it stays on the link.
func (f frame) needsNoRule(n *network, direction string) bool {
	toGroup, toLinkLocal, onLink := f.dstIP.IsLinkLocalMulticast(), linkLocal.Contains(f.dstIP), f.ttl == onLinkHopLimit
	switch {
	case f.wrapping.isFragment():
		return false
	case f.isNeighbourDiscovery():
		return onLink && (toGroup || toLinkLocal || n.cidr.Contains(f.dstIP))
	case f.icmpType == listenerReport:
		return f.expires() && toGroup
	case direction == egress:
		return toGroup && (f.icmpType == routerSolicitation && onLink && n.hasLANRouter() || f.udpPort == dhcpServerPort && n.mode == modeExternal)
	case f.icmpType == routerAdvertisement:
		return onLink && n.hasLANRouter() && (toGroup || toLinkLocal)
	}
	return f.udpPort == dhcpClientPort && toLinkLocal && n.mode == modeExternal // a server may send from any port
}

// opensConnection reports whether the rules of groups apply to a frame. Others pass only a port that allows everything.
func (f frame) opensConnection() bool { return f.icmpType == 0 || f.icmpType == echoRequest }

func (p *port) allowsEverything() bool {
	has := func(r rule) bool {
		return slices.ContainsFunc(p.groups, func(g *group) bool { return slices.Contains(g.rules, r) })
	}
	return has(rule{direction: ingress}) && has(rule{direction: egress})
}

// staysOnLink reports whether the addresses of an IPv6 frame forbid a router to forward it (RFC 4291).
func (f frame) staysOnLink() bool {
	return f.etherType == typeIPv6 && (!f.srcIP.IsGlobalUnicast() || !f.dstIP.IsGlobalUnicast())
}

// asksForRouter reports whether a frame asks for an address at which the router of a network answers.
func (f frame) asksForRouter(n *network) bool {
	if f.etherType == typeIPv6 {
		return slices.ContainsFunc(n.gatewayAddresses(), f.asksFor) || n.isVIP(f.target) && f.asksFor(f.target)
	}
	return f.asksFor(n.address(gatewayHost))
}

// response returns what a router answers to a frame that asks for it.
func (f frame) response(r *router) frame {
	response := frame{etherType: f.etherType, src: r.mac, dst: f.src}
	if f.etherType == typeIPv6 {
		response.icmpType, response.ttl, response.srcIP, response.dstIP = neighbourAdvertisement, onLinkHopLimit, f.target, f.srcIP
		if f.srcIP.IsUnspecified() {
			response.toGroup(netip.IPv6LinkLocalAllNodes())
		}
	}
	return response
}
