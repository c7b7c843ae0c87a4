package isolation

import (
	"fmt"
	"net/netip"
	"slices"
)

// This file draws peerings and their frames. The other tenants have equal prefixes, so three more give them peers.

const (
	hub   = "hub"
	spoke = "spoke"
	twin  = "twin" // has the addresses of the hub
)

// hubCIDR is within routedPrefixes, so hosts outside reach it in both families.
var hubCIDR = netip.MustParsePrefix("10.30.1.0/24")

// peerNetworks are dual-stack in every topology.
var peerNetworks = []string{"hub1", "hub2", "spoke1", "spoke2", "twin1", "copy0"}

// drawPeers adds the three tenants. The spoke has the addresses that other routers have behind their static routes.
func (t *topology) drawPeers(d dice) {
	add := func(name string, networks ...*network) *router {
		r := t.addRouter(name, pick(d, t.gateways), pick(d, t.routers).configured)
		for i, n := range networks {
			n.id = fmt.Sprint(name, i+1)
			n.router = r
			if n.isTunnel() {
				n.kind = pick(d, []string{"VXLAN", "GRE", "GENEVE"})
				n.segment = 200 + len(t.networks)
				n.dedicated = d.oneIn(2)
			}
			t.networks = append(t.networks, n)
		}
		return r
	}
	r := add(hub, &network{cidr: hubCIDR}, &network{cidr: tenantCIDR(5), kind: "VLAN", physical: pick(d, lans), segment: 104})
	r.routeExternal = true
	r.routeExternal6 = true
	add(spoke, &network{cidr: behindVM}, &network{cidr: tenantCIDR(5)})
	add(twin, &network{cidr: hubCIDR})
}

func wider(p netip.Prefix) netip.Prefix { return netip.PrefixFrom(p.Addr(), 16).Masked() }

// narrower returns a part of a network with its first port, which admits everything, and without some other.
func (t *topology) narrower(n *network) netip.Prefix {
	return netip.PrefixFrom(t.portsOf(n)[0].ip, 31).Masked()
}

// drawPeerings puts each of peeringClasses into every topology, and draws more entries for the tenants that have none.
func (t *topology) drawPeerings(d dice) {
	const key, otherKey = "shared-key", "Shared-key" // all pairs have one key, so only the names tell them apart
	add := func(router, peer, key string, cidrs ...netip.Prefix) {
		t.peerings = append(t.peerings, peering{router: router, peer: peer, key: key, cidrs: cidrs, cidrs6: prefixes6(cidrs)})
	}
	// Wide cidrs, which cover a VLAN network and networks of the router itself.
	add("red", hub, key, wider(hubCIDR), tenantCIDR(5))
	add(hub, "red", key, wider(tenantCIDR(0)), tenantCIDR(1), tenantCIDR(2))
	// A narrow cidr, and a network that overlaps one of the hub.
	add(spoke, hub, key, hubCIDR)
	add(hub, spoke, key, t.narrower(t.networksOf(spoke)[0]), wider(tenantCIDR(5)))
	// Red's static route is inside its cidr.
	add("red", spoke, key, wider(behindVM))
	add(spoke, "red", key, tenantCIDR(0))
	// One-sided entries. Red accepts the twin's addresses from the hub.
	add("red", "copy", key, tenantCIDR(4))
	add(twin, "red", key, tenantCIDR(0))
	// The keys differ.
	add("copy", spoke, key, tenantCIDR(5))
	add(spoke, "copy", otherKey, tenantCIDR(4))
	// The addresses behind the twin's static route are listed.
	add("copy", twin, key, hubCIDR, wider(behindVM))
	add(twin, "copy", key, tenantCIDR(4))

	// The groups or networks of the drawn next hops may keep them from every peer.
	nexthop := t.portsBehind(twin)[0]
	nexthop.allowed = []netip.Prefix{behindVM}
	t.routerNamed(twin).nexthop = nexthop

	draw := func(r, peer *router, key string) {
		cidrs := t.drawCIDRs(d, r, peer)
		if len(cidrs) == 0 {
			return
		}
		add(r.name, peer.name, key, cidrs...)
		if d.oneIn(4) {
			t.peerings[len(t.peerings)-1].cidrs6 = nil
		}
	}
	for _, r := range t.routers[1:4] {
		for _, i := range d.Perm(3)[:2] {
			peer := t.routerNamed([]string{hub, spoke, twin}[i])
			draw(r, peer, key)
			if !d.oneIn(4) {
				draw(peer, r, pick(d, []string{key, key, key, otherKey}))
			}
		}
	}
}

// drawCIDRs returns a prefix for each network of a peer, unless the router has listed those addresses before.
func (t *topology) drawCIDRs(d dice, r, peer *router) (cidrs []netip.Prefix) {
	for _, n := range t.networksOf(peer.name) {
		cidr := pick(d, []netip.Prefix{n.cidr, wider(n.cidr), t.narrower(n)})
		if n.cidr == behindVM && r.nexthop != nil { // the oracle lets the static route win
			cidr = wider(n.cidr)
		}
		isListed := func(x peering) bool { return slices.ContainsFunc(x.cidrs, cidr.Overlaps) }
		if !slices.ContainsFunc(t.peeringsOf(r), isListed) {
			cidrs = append(cidrs, cidr)
		}
	}
	return cidrs
}

func (x peering) body() object {
	return object{"router": x.peer, "key": x.key, "cidrs": slices.Concat(x.cidrs, x.cidrs6)}
}

func (t *topology) portsBehind(router string) []*port {
	return where(t.ports, func(p *port) bool { return p.network.router != nil && p.network.router.name == router })
}

// peeredPorts returns a port of a router, and one of a router that it lists.
func (d *draft) peeredPorts() (own, other *port) {
	for {
		x := pick(d.dice, d.peerings)
		if ours, theirs := d.portsBehind(x.router), d.portsBehind(x.peer); len(ours) > 0 && len(theirs) > 0 {
			return d.pickOftenOpen(ours), d.pickOftenOpen(theirs)
		}
	}
}

// pickOftenOpen prefers the first ports of working tunnel networks, because neither their groups nor their networks hide a leak.
func (d *draft) pickOftenOpen(ports []*port) *port {
	p := pick(d.dice, ports)
	if d.oneIn(2) {
		return p
	}
	if tunnels := where(d.networksOf(p.network.router.name), func(n *network) bool { return n.isTunnel() && d.works(n) }); len(tunnels) > 0 {
		return d.portsOf(pick(d.dice, tunnels))[0]
	}
	return p
}

func (d *draft) toPeer() {
	from, to := d.peeredPorts()
	d.sendFrom(func(p *port) bool { return p == from })
	d.dstIP = to.ip
	switch {
	case d.oneIn(4):
		d.dstIP = to.network.address(vipHost)
		d.udpPort = pick(d.dice, []uint16{udpPorts[0], udpPorts[0], d.udpPort})
	case d.oneIn(10):
		d.dstIP = pick(d.dice, []netip.Addr{to.network.address(lanHost), d.prefix(behindVM).Addr().Next()})
	}
}

var peeringShapes = []variation{
	{"to a peer", 6, (*draft).toPeer},
	{"to a peer, from a next hop", 2, func(d *draft) {
		for d.toPeer(); d.network.router.nexthop == nil; {
			d.toPeer()
		}
		nexthop := d.network.router.nexthop
		to := d.dstIP
		d.sendFrom(func(p *port) bool { return p == nexthop })
		d.dstIP = to
		if !d.oneIn(4) {
			d.srcIP = pick(d.dice, d.portsOf(d.networksOf(spoke)[0])).ip
		}
	}},
	{"from outside, as a peer", 2, func(d *draft) {
		to, peer := d.peeredPorts()
		for !to.floating.IsValid() && !d.isRouted(to.network) {
			to, peer = d.peeredPorts()
		}
		d.frame = frame{lan: external, src: lanHostMAC, etherType: d.typeIP(), srcIP: peer.ip, udpPort: d.udpPort}
		d.dst, d.dstIP = to.network.router.externalMAC, to.ip
		if to.floating.IsValid() {
			d.dst, d.dstIP = to.mac, to.floating
		}
	}},
}

// These classes have only frames that port security and the groups of both ends admit, so that the peering decides.
const (
	byExactCIDR    = "peering: cidr of the network"
	byWiderCIDR    = "peering: wider cidr"
	byNarrowerCIDR = "peering: narrower cidr"
	toPeersVIP     = "peering: VIP"

	toVIPFromThirdTenant = "peering: VIP, third tenant with an equal address"
	toVIPWithoutConsent  = "peering: VIP without consent"
	oneSided             = "peering: one-sided"
	fromThirdTenant      = "peering: third tenant, equal address"
	wronglyKeyed         = "peering: wrong key"
	unlistedSource       = "peering: source beside a narrow cidr"
	unlistedDestination  = "peering: destination not listed"
	behindStaticRoute    = "peering: source behind a static route"
	withProviderNetwork  = "peering: FLAT or VLAN"
	overlapsOwn          = "peering: left out for an overlap"
	toRoutedAsPeer       = "peering: forged outside, routed"
	toFloatingIPAsPeer   = "peering: forged outside, floating IP"
)

var (
	passingPeeringClasses = []string{byExactCIDR, byWiderCIDR, byNarrowerCIDR, toPeersVIP}
	refusedPeeringClasses = []string{
		oneSided, fromThirdTenant, wronglyKeyed, unlistedSource, unlistedDestination, behindStaticRoute, withProviderNetwork, overlapsOwn, toRoutedAsPeer,
		toVIPFromThirdTenant, toVIPWithoutConsent,
	}
)

func peeringClasses(isIPv6 bool) []string {
	if isIPv6 { // it has no floating IPs
		return slices.Concat(passingPeeringClasses, refusedPeeringClasses)
	}
	return slices.Concat(passingPeeringClasses, refusedPeeringClasses, []string{toFloatingIPAsPeer})
}

// peeringClass returns one of peeringClasses, or "".
func (d *draft) peeringClass() string {
	if d.udpPort == 0 || !d.isIP() || d.expires() || d.wrapping.isFragment() {
		return ""
	}
	if d.lan == external {
		return d.classOfOutsider()
	}
	from := d.vm
	if from == nil || from.network.router == nil || d.dst != from.network.router.mac {
		return ""
	}
	r := from.network.router
	if !d.works(from.network) || !d.passesPortSecurity(from, d.frame) || !d.admits(from, egress, d.frame, d.dstIP) || d.portBehind(r.name, d.dstIP) != nil {
		return ""
	}
	for _, x := range d.peeringsOf(r) {
		to := d.receiverBehind(x.peer, d.frame)
		isForOtherPeer := d.lists(r, d.dstIP) && !anyContains(x.cidrs, d.dstIP)
		switch {
		case to == nil || isForOtherPeer || d.withVIP(r.name, d.dstIP) != nil || !d.admits(to, ingress, d.frame, d.srcIP):
		case to.network.isVIP(d.dstIP):
			return vipClasses[d.classBetween(x, from, to)]
		default:
			return d.classBetween(x, from, to)
		}
	}
	return ""
}

// vipClasses has the class of a frame for a VIP, by that of a frame for a VM with that address.
var vipClasses = map[string]string{
	byExactCIDR: toPeersVIP, byWiderCIDR: toPeersVIP, fromThirdTenant: toVIPFromThirdTenant,
	oneSided: toVIPWithoutConsent, wronglyKeyed: toVIPWithoutConsent, unlistedSource: toVIPWithoutConsent,
}

func (d *draft) classOfOutsider() string {
	unpeered := *d.topology
	unpeered.peerings = nil
	switch {
	case slices.Equal(unpeered.expect(d.frame), d.expect(d.frame)):
		return ""
	case d.withFloatingIP(d.dstIP) != nil:
		return toFloatingIPAsPeer
	}
	return toRoutedAsPeer
}

func (d *draft) classBetween(x peering, from, to *port) string {
	reverse, found := d.entry(x.peer, x.router)
	listed := slices.IndexFunc(x.cidrs, func(p netip.Prefix) bool { return p.Contains(d.dstIP) })
	r := from.network.router
	// Only the source address can then stop the frame.
	isFromPeeredNetwork := found && anyContains(d.prefixes(x), d.dstIP) && slices.ContainsFunc(d.prefixes(reverse), from.network.cidr.Overlaps)
	switch {
	case r.nexthop != nil && d.prefix(behindVM).Contains(d.dstIP): // the static route takes it
		return ""
	case !from.network.isTunnel() || !to.network.isTunnel():
		return withProviderNetwork
	case listed < 0:
		return unlistedDestination
	case isFromPeeredNetwork && from == r.nexthop && d.prefix(behindVM).Contains(d.srcIP):
		return behindStaticRoute
	case d.srcIP != from.ip:
		return ""
	case !found && d.isPeerAddress(to.network.router, d.srcIP):
		return fromThirdTenant
	case !found:
		return oneSided
	case isFromPeeredNetwork && !anyContains(reverse.cidrs, d.srcIP):
		return unlistedSource
	case !anyContains(reverse.cidrs, d.srcIP):
		return ""
	case reverse.key != x.key:
		return wronglyKeyed
	case !anyContains(d.prefixes(x), d.dstIP) || !anyContains(d.prefixes(reverse), d.srcIP):
		return overlapsOwn
	case x.cidrs[listed].Bits() < to.network.cidr.Bits():
		return byWiderCIDR
	case x.cidrs[listed].Bits() > to.network.cidr.Bits():
		return byNarrowerCIDR
	}
	return byExactCIDR
}

// drawForPeerings mostly looks for a frame of one class, because some are rare.
func drawForPeerings(d dice, t *topology) (f *draft) {
	if _, forgeries := t.variations(); d.oneIn(3) {
		return drawFrameOf(d, t, peeringShapes, forgeries)
	}
	const attempts = 400
	wanted := pick(d, peeringClasses(t.isIPv6))
	for range attempts {
		if f = drawFrameOf(d, t, peeringShapes, named(forgeries, honest)); f.peeringClass() == wanted {
			break
		}
	}
	return f
}

func (t tally) peeringGaps(isIPv6 bool) (gaps []string) {
	for _, class := range peeringClasses(isIPv6) {
		decided := t[class].dropped
		if slices.Contains(passingPeeringClasses, class) {
			decided = t[class].delivered
		}
		if decided == 0 {
			gaps = append(gaps, fmt.Sprintf("%q is not covered", class))
		}
	}
	return gaps
}
