package isolation

import (
	"net/netip"
	"slices"
)

// This file has the part of the oracle about routing without NAT.

// isRouted reports whether a network reaches the external one without NAT: it is granted, and its router was the
// first to ask for its prefix.
func (t *topology) isRouted(n *network) bool {
	asks := func(r *router) bool {
		return r.routeExternal && slices.ContainsFunc(t.networks, func(o *network) bool { return o.router == r && o.cidr == n.cidr })
	}
	first := slices.IndexFunc(t.routers, asks)
	return first >= 0 && t.routers[first] == n.router && slices.ContainsFunc(routedPrefixes, func(p netip.Prefix) bool { return t.prefix(p).Overlaps(n.cidr) })
}

// keepsSource reports whether a frame for an external address leaves its router untranslated. source is the router's
// network with the frame's source address, or nil.
func (t *topology) keepsSource(f frame, source *network) bool {
	if source == nil || !t.isRouted(source) {
		return false
	}
	sender, receiver := t.owner(source, f.srcIP), t.withFloatingIP(f.dstIP)
	hasFloatingIP := sender != nil && sender.mac == f.src && sender.floating.IsValid()
	if receiver != nil && t.isListedByPeer(source.router, receiver.network.router, f.srcIP) {
		return false
	}
	return !hasFloatingIP && t.routerWith(f.dstIP) != source.router && (receiver == nil || receiver.network.router != source.router)
}

// refusesSource reports whether a router drops what the external network sends from an address. It does so for its
// own networks, the cidrs of its peerings and its VRF, and its static route.
func (t *topology) refusesSource(r *router, ip netip.Addr) bool {
	isOwn := slices.ContainsFunc(t.networks, func(n *network) bool { return n.router == r && n.cidr.Contains(ip) && (t.works(n) || !n.isTunnel()) })
	return isOwn || t.lists(r, ip) || t.leadsIntoVRF(r, ip) || r.nexthop != nil && t.prefix(behindVM).Contains(ip)
}

// toFloatingIP follows a frame of the external network to the port with its destination as floating IP, if any.
func (t *topology) toFloatingIP(f frame) []string {
	p := t.withFloatingIP(f.dstIP)
	if p == nil || t.refusesSource(p.network.router, f.srcIP) {
		return nil
	}
	return t.fromRouter(f, p)
}

// toRoutedNetwork follows a frame of the external network that is for a routed network.
func (t *topology) toRoutedNetwork(f frame, n *network) []string {
	switch {
	case !f.isIP() || f.expires() || f.staysOnLink() || t.refusesSource(n.router, f.srcIP):
		return nil
	case f.vm == nil && f.icmpType == neighbourAdvertisement: // the gateway takes those for its MAC
		return nil
	case n.member != nil && f.dstIP == n.address(vipHost):
		return t.balanced(f, n)
	}
	return t.fromRouter(f, t.owner(n, f.dstIP))
}
