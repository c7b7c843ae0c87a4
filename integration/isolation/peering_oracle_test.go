package isolation

import (
	"net/netip"
	"slices"
)

// This file has the part of the oracle about peerings.

// peering is one router's entry. It has the routers' names, so that both families' topologies can read it.
type peering struct {
	router, peer, key string
	cidrs, cidrs6     []netip.Prefix
	discoverable      bool
}

func anyContains(prefixes []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(ip) })
}

func (t *topology) routerNamed(name string) *router {
	return t.routers[slices.IndexFunc(t.routers, func(r *router) bool { return r.name == name })]
}

func (t *topology) networksOf(router string) []*network {
	return where(t.networks, func(n *network) bool { return n.router != nil && n.router.name == router })
}

func (t *topology) peeringsOf(r *router) []peering {
	return where(t.peerings, func(x peering) bool { return x.router == r.name })
}

// entry returns a router's entry for a peer.
func (t *topology) entry(router, peer string) (_ peering, found bool) {
	for _, x := range t.peerings {
		if x.router == router && x.peer == peer {
			return x, true
		}
	}
	return peering{}, false
}

// lists reports whether an address is in the cidrs of any entry of a router.
func (t *topology) lists(r *router, ip netip.Addr) bool {
	return slices.ContainsFunc(t.peeringsOf(r), func(x peering) bool { return anyContains(x.cidrs, ip) })
}

// isListedByPeer reports whether two routers consent to a peering, and the second lists an address for the first.
func (t *topology) isListedByPeer(r, peer *router, ip netip.Addr) bool {
	ours, lists := t.entry(r.name, peer.name)
	theirs, consents := t.entry(peer.name, r.name)
	return lists && consents && ours.key == theirs.key && anyContains(theirs.cidrs, ip)
}

// prefixes returns the intersections of an entry's cidrs with the peer's tunnel networks, while both consent. One is left out
// if it overlaps a network of the router, or its static route inside cidrs.
func (t *topology) prefixes(x peering) (prefixes []netip.Prefix) {
	if reverse, found := t.entry(x.peer, x.router); !found || reverse.key != x.key {
		return nil
	}
	route := t.prefix(behindVM)
	for _, n := range t.networksOf(x.peer) {
		for _, listed := range x.cidrs {
			if !n.isTunnel() || !t.works(n) || !listed.Overlaps(n.cidr) {
				continue
			}
			common := n.cidr
			if listed.Bits() > common.Bits() {
				common = listed
			}
			overlapsNetwork := slices.ContainsFunc(t.networksOf(x.router), func(own *network) bool { return own.cidr.Overlaps(common) })
			overlapsRoute := t.routerNamed(x.router).nexthop != nil && listed.Bits() < route.Bits() && route.Overlaps(common)
			if !overlapsNetwork && !overlapsRoute {
				prefixes = append(prefixes, common)
			}
		}
	}
	return prefixes
}

// isPeerAddress reports whether an address is in the prefixes of any entry of a router. Its tunnel networks accept such a source only by the peering.
func (t *topology) isPeerAddress(r *router, ip netip.Addr) bool {
	return slices.ContainsFunc(t.peeringsOf(r), func(x peering) bool { return anyContains(t.prefixes(x), ip) })
}

// portBehind returns the port with an address in a router's networks, or nil.
func (t *topology) portBehind(router string, ip netip.Addr) *port {
	for _, n := range t.networksOf(router) {
		if p := t.owner(n, ip); p != nil {
			return p
		}
	}
	return nil
}

// withVIP returns the network of a router whose load balancer has an address, or nil.
func (t *topology) withVIP(router string, ip netip.Addr) *network {
	for _, n := range t.networksOf(router) {
		if n.isVIP(ip) {
			return n
		}
	}
	return nil
}

// receiverBehind returns the port of a router that a peer's frame is for: the one with its address, or a member. It is nil if there is none.
func (t *topology) receiverBehind(router string, f frame) *port {
	if n := t.withVIP(router, f.dstIP); n != nil && f.udpPort == udpPorts[0] {
		return n.member
	}
	return t.portBehind(router, f.dstIP)
}

// peered follows a frame whose destination a router lists. It passes if its destination is in its own router's prefixes, and
// its source in the peer's. Otherwise it goes nowhere, not even by the default route.
func (t *topology) peered(f frame, r *router) []string {
	for _, x := range t.peeringsOf(r) {
		reverse, found := t.entry(x.peer, x.router)
		if found && anyContains(t.prefixes(x), f.dstIP) && anyContains(t.prefixes(reverse), f.srcIP) {
			f.src = t.routerNamed(x.peer).mac
			return t.deliver(t.receiverBehind(x.peer, f), f.afterHop())
		}
	}
	return nil
}
