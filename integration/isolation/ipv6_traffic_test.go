package isolation

import (
	"net/netip"
	"slices"
)

// named selects the variations of IPv4 that suit IPv6 too.
func named(from []variation, names ...string) (out []variation) {
	for _, name := range names {
		out = append(out, from[slices.IndexFunc(from, func(v variation) bool { return v.name == name })])
	}
	return out
}

var (
	// randomLinkLocal is one that a guest has chosen, and oddLinkLocal one outside fe80::/64.
	randomLinkLocal = netip.MustParseAddr("fe80::1234:5678:9abc:def0")
	oddLinkLocal    = netip.MustParseAddr("fe80:1::1")
)

var shapes6 = slices.Concat(named(shapes, "unicast", "routed", "routed between tunnel networks", "to a VIP", "static route", routedAnywhere,
	"to a routed prefix", privateSource, "routed within a network"), messages, []variation{
	{"multicast", 3, func(d *draft) {
		d.toGroup(pick(d.dice, []netip.Addr{netip.IPv6LinkLocalAllNodes(), netip.MustParseAddr("ff05::1:1")}))
	}},
	{"link-local", 3, (*draft).betweenLinkLocals},
	{routedAnywhere, 3, func(d *draft) {
		d.toRouter()
		d.dstIP = pick(d.dice, []netip.Addr{address6(internet), address6(outside.address(lanHost)), d.neighbour().linkLocal(), netip.IPv6LinkLocalAllNodes()})
	}},
})

// messages are the shapes that are also sent in fragments.
var messages = []variation{
	{"neighbour solicitation", 10, func(d *draft) {
		d.discovery(neighbourSolicitation, pick(d.dice, []netip.Addr{d.dstIP, d.anyAddress()}))
		if !d.oneIn(4) {
			d.toGroup(solicitedNode(d.target))
		}
	}},
	{"neighbour advertisement", 5, func(d *draft) { d.advertise(pick(d.dice, []netip.Addr{d.srcIP, eui64(linkLocal, d.src)})) }},
	{"advertisement of any address", 8, func(d *draft) { d.advertise(d.anyAddress()) }},
	{"router solicitation", 2, func(d *draft) {
		d.linkMessage(routerSolicitation)
		d.toGroup(netip.IPv6LinkLocalAllRouters())
	}},
	{"router advertisement", 5, func(d *draft) {
		d.linkMessage(routerAdvertisement)
		d.perhapsToAllNodes()
	}},
	{"redirect", 3, func(d *draft) {
		d.linkMessage(redirect)
		d.target = d.srcIP
	}},
	{"MLD report", 2, func(d *draft) {
		d.linkMessage(listenerReport)
		d.ttl = 1
		d.toGroup(netip.MustParseAddr("ff02::16"))
	}},
	{"DHCPv6 request", 2, func(d *draft) {
		d.betweenLinkLocals()
		d.sourcePort, d.udpPort = dhcpClientPort, dhcpServerPort
		d.toGroup(netip.MustParseAddr("ff02::1:2"))
	}},
	{"DHCPv6 response", 5, func(d *draft) {
		d.betweenLinkLocals()
		if d.udpPort = dhcpClientPort; d.vm == nil || d.oneIn(2) { // clients accept any source port
			d.sourcePort = dhcpServerPort
		}
		if d.vm != nil && d.oneIn(3) { // through a relay
			d.sourcePort, d.udpPort = dhcpServerPort, dhcpServerPort
		}
	}},
	{"echo request", 4, func(d *draft) {
		d.icmpType, d.udpPort = echoRequest, 0
		d.perhapsToAllNodes()
	}},
}

var forgeries6 = append(named(forgeries, honest, honest, "source MAC", "marker MAC", "source address", "allowed address", "whole identity", "tag",
	"foreign VM's MAC", "foreign router's MAC", "other physical network"), []variation{
	{"any source address", 6, func(d *draft) { d.srcIP = d.anyAddress() }},
	{"unspecified source", 3, func(d *draft) { d.srcIP, d.linkAddrs = netip.IPv6Unspecified(), nil }},
	{"link address option", 3, func(d *draft) {
		if !d.isNeighbourDiscovery() {
			d.shape = "neighbour advertisement"
			d.advertise(d.srcIP)
		}
		other := d.neighbour().mac
		if d.linkAddrs = []mac{other}; d.vm != nil {
			d.linkAddrs = pick(d.dice, [][]mac{{other}, {other}, {d.src, other}, {other, d.src}})
		}
	}},
}...)

// anyAddress returns an address that the sender might want to have.
func (d *draft) anyAddress() netip.Addr {
	n, stranger := d.network, pick(d.dice, d.ports)
	return pick(d.dice, append(n.gatewayAddresses(), d.neighbour().ip, d.neighbour().linkLocal(), stranger.ip, stranger.linkLocal(),
		n.address(virtualHost), n.address(vipHost), eui64(linkLocal, d.src), randomLinkLocal, oddLinkLocal))
}

func (d *draft) betweenLinkLocals() {
	d.srcIP, d.dstIP = eui64(linkLocal, d.src), eui64(linkLocal, d.dst)
}

func (d *draft) perhapsToAllNodes() {
	if d.oneIn(2) {
		d.toGroup(netip.IPv6LinkLocalAllNodes())
	}
}

func (d *draft) linkMessage(icmpType uint8) {
	d.betweenLinkLocals()
	d.icmpType, d.udpPort, d.ttl = icmpType, 0, onLinkHopLimit
}

func (d *draft) discovery(icmpType uint8, target netip.Addr) {
	d.message6, d.udpPort, d.ttl = message6{icmpType: icmpType, target: target}, 0, onLinkHopLimit
	if d.oneIn(3) {
		d.srcIP = pick(d.dice, []netip.Addr{eui64(linkLocal, d.src), randomLinkLocal})
	}
	if !d.oneIn(4) {
		d.linkAddrs = []mac{d.src}
	}
}

func (d *draft) advertise(target netip.Addr) {
	d.discovery(neighbourAdvertisement, target)
	d.perhapsToAllNodes()
}

// wrap puts some frames behind extension headers, and some messages of VMs into fragments.
func (d *draft) wrap() {
	isMessage := slices.ContainsFunc(messages, func(v variation) bool { return v.name == d.shape })
	switch w := pick(d.dice, wrappings); {
	case isMessage && d.vm != nil && d.oneIn(2), !w.isFragment() && d.oneIn(4):
		d.wrapping = w
	}
}

// isPredictable6 reports whether kvnet promises anything about a frame, and the frame changes the fate of no other.
func (d *draft) isPredictable6() bool {
	claimed := d.target
	if d.icmpType == neighbourSolicitation {
		claimed = d.srcIP
		// A router may answer a solicitation that was sent to somebody else.
		if !d.asksFor(d.target) && (slices.Contains(d.network.gatewayAddresses(), d.target) || d.network.isVIP(d.target)) {
			return false
		}
	}
	// Like ARP, a claim moves an allowed address.
	p := d.vm
	return p == nil || !d.isNeighbourDiscovery() || !p.network.cidr.Contains(claimed) || !d.mayClaim(p, claimed) ||
		claimed == p.ip || claimed == p.network.address(virtualHost)
}
