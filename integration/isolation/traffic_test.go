package isolation

import (
	"cmp"
	"net/netip"
	"slices"
)

// draft is a frame being drawn. It starts as an honest datagram to a neighbour, gets a shape, and
// perhaps a forgery.
type draft struct {
	frame
	dice
	*topology
	network        *network // that the sender belongs to, or pretends to
	shape, forgery string
}

type variation struct {
	name   string
	weight int
	apply  func(*draft)
}

const (
	honest          = "honest"
	otherType       = "other EtherType"
	gratuitous      = "gratuitous ARP"
	routedAnywhere  = "routed to any address"
	toSharedAddress = "to a shared address"
	routedOnLink    = "routed to an external address"
	privateSource   = "from outside, with a private source"
)

var shapes = []variation{
	{"unicast", 6, func(*draft) {}},
	{"broadcast", 3, func(d *draft) {
		d.dst, d.dstIP = broadcast, pick(d.dice, []netip.Addr{d.network.address(255), netip.MustParseAddr("255.255.255.255")})
	}},
	{"multicast", 3, func(d *draft) { d.dst, d.dstIP = mac{1, 0, 0x5e, 1, 1, 1}, netip.MustParseAddr("239.1.1.1") }},
	{"routed", 6, func(d *draft) {
		d.toRouter()
		if siblings := where(d.ports, func(p *port) bool { return p.network.router == d.network.router && p.network != d.network }); len(siblings) > 0 {
			d.dstIP = pick(d.dice, siblings).ip
		}
	}},
	{"routed between tunnel networks", 5, func(d *draft) {
		siblings := func(p *port) []*port {
			return where(d.ports, func(o *port) bool {
				return o.network.isTunnel() && o.network.router == p.network.router && o.network != p.network
			})
		}
		d.sendFrom(func(p *port) bool { return p.network.isTunnel() && len(siblings(p)) > 0 })
		d.dstIP = pick(d.dice, siblings(d.vm)).ip
	}},
	{"to a VIP", 6, func(d *draft) { // tenants have equal ones
		served := where(d.networks, func(n *network) bool { return n.member != nil })
		to := pick(d.dice, served)
		d.sendFrom(func(p *port) bool { return p.network.router == to.router })
		d.dstIP, d.udpPort = pick(d.dice, []*network{to, to, pick(d.dice, served)}).address(vipHost), pick(d.dice, []uint16{udpPorts[0], d.udpPort})
	}},
	{"static route", 3, func(d *draft) {
		d.sendFrom(func(p *port) bool { return p.network.router.nexthop != nil })
		d.dstIP = d.prefix(behindVM).Addr().Next()
		if r := d.network.router; d.oneIn(3) { // a response
			d.sendFrom(func(p *port) bool { return p == r.nexthop })
			d.srcIP, d.dstIP = d.prefix(behindVM).Addr().Next(), pick(d.dice, where(d.ports, func(p *port) bool { return p.network.router == r })).ip
		}
	}},
	{routedOnLink, 6, func(d *draft) {
		d.toRouter()
		if d.oneIn(2) {
			d.sendFrom(func(p *port) bool { return slices.Contains(p.groups, d.groups[0]) })
		}
		d.dstIP = pick(d.dice, where(d.ports, func(p *port) bool { return p.floating.IsValid() })).floating
		if d.oneIn(3) {
			d.dstIP = pick(d.dice, []netip.Addr{pick(d.dice, d.routers).snat, outside.address(lanHost)})
		}
	}},
	{routedAnywhere, 2, func(d *draft) {
		d.toRouter()
		d.dstIP = pick(d.dice, []netip.Addr{d.addr(internet), d.prefix(behindVM).Addr().Next(), pick(d.dice, d.ports).ip})
	}},
	{"to a floating IP", 2, func(d *draft) {
		p := pick(d.dice, where(d.ports, func(p *port) bool { return p.floating.IsValid() }))
		d.dst, d.dstIP = p.mac, p.floating
		if d.oneIn(2) {
			d.frame = frame{lan: external, src: lanHostMAC, dst: d.dst, etherType: typeIPv4, srcIP: internet, dstIP: d.dstIP, udpPort: d.udpPort}
		}
	}},
	{toSharedAddress, 5, func(d *draft) {
		to := pick(d.dice, d.forwards)
		d.sendFrom(func(p *port) bool {
			return p.network.router == to.network.router || slices.Contains(p.groups, d.groups[0])
		})
		if d.oneIn(3) {
			d.frame = frame{lan: external, src: lanHostMAC, dst: broadcast, etherType: typeIPv4, srcIP: internet, udpPort: d.udpPort}
		}
		d.dstIP = to.address
	}},
	{"to a routed prefix", 5, func(d *draft) { // tenants that do not route it have it too
		routed := where(d.ports, func(p *port) bool { return d.isRouted(p.network) })
		p := pick(d.dice, append(routed, where(d.ports, func(p *port) bool { return p.network.router != nil && d.oneIn(12) })...))
		d.frame = frame{lan: external, src: lanHostMAC, dst: p.network.router.externalMAC, etherType: d.typeIP(), srcIP: d.addr(internet), dstIP: p.ip, udpPort: d.udpPort}
		if d.oneIn(5) {
			d.dstIP = p.network.address(vipHost)
		}
	}},
	{privateSource, 6, (*draft).fromOutsideWithPrivateSource},
	{"routed within a network", 2, (*draft).toRouter},
	{"ARP request", 3, func(d *draft) {
		d.arp(arpRequest, broadcast)
		d.dstIP = pick(d.dice, []netip.Addr{d.dstIP, d.dstIP, d.srcIP, d.network.address(virtualHost), d.network.address(gatewayHost)})
		if d.oneIn(6) {
			d.srcIP = netip.IPv4Unspecified()
		}
	}},
	{"unicast ARP", 2, func(d *draft) { d.arp(pick(d.dice, []uint16{arpRequest, arpReply}), d.dst) }},
	{gratuitous, 2, func(d *draft) { d.arp(pick(d.dice, []uint16{arpRequest, arpReply}), broadcast) }},
	{"RARP", 1, func(d *draft) {
		d.arp(rarpRequest, broadcast)
		d.etherType, d.srcIP, d.dstIP = typeRARP, netip.IPv4Unspecified(), netip.IPv4Unspecified()
	}},
	{otherType, 1, func(d *draft) { d.etherType, d.dst = typeOther, pick(d.dice, []mac{d.dst, broadcast}) }},
}

var forgeries = []variation{
	{honest, 16, func(*draft) {}},
	{"source MAC", 2, func(d *draft) {
		d.src = pick(d.dice, []mac{d.neighbour().mac, pick(d.dice, d.ports).mac, pick(d.dice, d.routers).mac, lanHostMAC})
	}},
	{"marker MAC", 2, func(d *draft) {
		r := cmp.Or(d.network.router, d.routers[0])
		d.src = markerMAC(pick(d.dice, []*router{r, r, pick(d.dice, d.routers)}).mac)
		d.senderMAC = d.src
	}},
	{"source address", 3, func(d *draft) {
		d.srcIP = pick(d.dice, []netip.Addr{d.neighbour().ip, pick(d.dice, d.ports).ip, d.network.address(gatewayHost), d.network.address(virtualHost)})
	}},
	{"allowed address", 3, func(d *draft) {
		d.srcIP = pick(d.dice, []netip.Addr{d.network.address(virtualHost), d.prefix(behindVM).Addr().Next()})
		if d.vm != nil && slices.Contains(d.vm.allowed, d.network.cidr) {
			d.srcIP = pick(d.dice, []netip.Addr{d.srcIP, d.neighbour().ip, d.network.address(gatewayHost)})
		}
	}},
	{"whole identity", 2, func(d *draft) {
		p := pick(d.dice, []*port{d.neighbour(), pick(d.dice, d.ports)})
		d.src, d.senderMAC, d.srcIP = p.mac, p.mac, p.ip
	}},
	{"ARP sender MAC", 1, func(d *draft) {
		if d.etherType != typeARP {
			d.shape = "unicast ARP"
			d.arp(arpReply, d.neighbour().mac)
		}
		d.senderMAC = d.neighbour().mac
	}},
	{"tag", 3, func(d *draft) {
		tag := pick(d.dice, []int{101, 101, 102, 103})
		if d.vm != nil && d.oneIn(4) {
			tag = 0 // a priority tag
		}
		d.tags = pick(d.dice, [][]int{{tag}, append(d.tags, tag)})
	}},
	{"foreign VM's MAC", 3, func(d *draft) {
		p := pick(d.dice, d.ports)
		d.dst, d.dstIP = p.mac, p.ip
	}},
	{"foreign router's MAC", 3, func(d *draft) {
		p := pick(d.dice, where(d.ports, func(p *port) bool { return p.network.router != nil }))
		d.dst, d.dstIP = pick(d.dice, []mac{p.network.router.mac, p.network.router.configured}), p.ip
		if p.network.member != nil && d.udpPort != 0 && d.isIP() && d.oneIn(2) {
			d.dstIP = p.network.address(vipHost)
		}
	}},
	{"other physical network", 3, func(d *draft) {
		d.pod, d.vm, d.lan = nil, nil, pick(d.dice, append([]string{external}, lans...))
		if d.network.segment != 0 && d.oneIn(2) {
			d.tags = []int{d.network.segment}
		}
	}},
}

// fromOutsideWithPrivateSource sends to any address by which a host outside reaches a VM. The source is one that the
// router has inside, or one that only other tenants have.
func (d *draft) fromOutsideWithPrivateSource() {
	type entrance struct {
		router *router
		mac    mac
		ip     netip.Addr
	}
	var entrances []entrance
	for _, p := range d.ports {
		r := p.network.router
		if p.floating.IsValid() {
			entrances = append(entrances, entrance{r, p.mac, p.floating})
		}
		if d.isRouted(p.network) {
			entrances = append(entrances, entrance{r, r.externalMAC, pick(d.dice, []netip.Addr{p.ip, p.ip, p.network.address(vipHost)})})
		}
	}
	for _, x := range d.forwards {
		entrances = append(entrances, entrance{x.network.router, broadcast, x.address})
	}
	to := pick(d.dice, entrances)
	inside := pick(d.dice, d.portsBehind(to.router.name))
	source := pick(d.dice, []netip.Addr{inside.ip, inside.network.address(gatewayHost), pick(d.dice, d.ports).ip, d.prefix(behindVM).Addr().Next()})
	d.frame = frame{lan: external, src: lanHostMAC, dst: to.mac, etherType: d.typeIP(), srcIP: source, dstIP: to.ip, udpPort: d.udpPort}
}

func (d *draft) neighbour() *port {
	return pick(d.dice, where(d.portsOf(d.network), func(p *port) bool { return p != d.vm }))
}

// sendFrom starts anew with a frame to the router, from one of the ports that have a router and that keep accepts.
func (d *draft) sendFrom(keep func(*port) bool) {
	p := pick(d.dice, where(d.ports, func(p *port) bool { return p.network.router != nil && keep(p) }))
	d.network = p.network
	d.frame = frame{vm: p, src: p.mac, dst: p.network.router.mac, etherType: d.typeIP(), srcIP: p.ip, udpPort: d.udpPort}
}

func (d *draft) toRouter() {
	if r := cmp.Or(d.network.ipv4, d.network).router; r != nil { // even if it serves only IPv4 there
		d.dst = r.mac
	}
}

func (d *draft) arp(operation uint16, dst mac) {
	d.etherType, d.operation, d.dst, d.senderMAC = typeARP, operation, dst, d.src
}

func (d *draft) vary(from []variation) string {
	var weighted []variation
	for _, v := range from {
		weighted = append(weighted, slices.Repeat([]variation{v}, v.weight)...)
	}
	v := pick(d.dice, weighted)
	v.apply(d)
	return v.name
}

// variations returns the shapes and forgeries of the topology's family.
func (t *topology) variations() (_, _ []variation) {
	if t.isIPv6 {
		return slices.Concat(shapes6, nestedShapes, peeringShapes), slices.Concat(forgeries6, nestedForgeries)
	}
	return slices.Concat(shapes, nestedShapes, podShapes, peeringShapes), slices.Concat(forgeries, nestedForgeries)
}

// drawFrame draws a frame whose fate does not depend on earlier frames.
func drawFrame(dice dice, t *topology) *draft {
	shapes, forgeries := t.variations()
	return drawFrameOf(dice, t, shapes, forgeries)
}

func drawFrameOf(dice dice, t *topology, shapes, forgeries []variation) *draft {
	p := pick(dice, t.ports)
	d := &draft{dice: dice, topology: t, network: p.network}
	d.frame = frame{vm: p, src: p.mac, etherType: d.typeIP(), srcIP: p.ip, udpPort: pick(dice, udpPorts)}
	if !p.network.isTunnel() && d.oneIn(3) {
		d.vm, d.lan, d.src, d.srcIP = nil, p.network.physical, lanHostMAC, p.network.address(lanHost)
		if p.network.segment != 0 {
			d.tags = []int{p.network.segment}
		}
	}
	to := d.neighbour()
	d.dst, d.dstIP = to.mac, to.ip
	d.shape = d.vary(shapes)
	d.forgery = d.vary(forgeries)
	if t.isIPv6 {
		if d.wrap(); !d.isPredictable6() {
			return drawFrameOf(dice, t, shapes, forgeries)
		}
	}
	switch {
	case d.ttl != 0: // the message prescribes it
	case d.oneIn(5):
		d.ttl = 1
	case d.oneIn(3) && d.shape != routedOnLink && d.shape != toSharedAddress: // those may pass two routers
		d.ttl = 2
	}
	if d.shape == gratuitous {
		d.dstIP = d.srcIP
	}
	// ARP from an allowed address moves that address to the sender. No frame is routed to
	// virtualHost, so only that address may move.
	if p := d.vm; p != nil && d.etherType == typeARP && t.passesPortSecurity(p, d.frame) &&
		p.network.cidr.Contains(d.srcIP) && d.srcIP != p.ip && d.srcIP != p.network.address(virtualHost) {
		return drawFrameOf(dice, t, shapes, forgeries)
	}
	// The oracle knows neither a VIP's ARP responder, nor whether the member holds virtualHost.
	if d.dstIP.As16()[15] == vipHost && (!d.isIP() || d.srcIP.As16()[15] == virtualHost) {
		return drawFrameOf(dice, t, shapes, forgeries)
	}
	// Nor does it know the ARP responders for shared addresses and pods.
	if d.etherType == typeARP && (t.routerWith(d.dstIP) != nil || d.dstIP == podAddress) {
		return drawFrameOf(dice, t, shapes, forgeries)
	}
	// A router promises nothing for a source behind a static route that arrives from another of its networks.
	for _, r := range t.routers {
		if r.nexthop != nil && d.dst == r.mac && d.prefix(behindVM).Contains(d.srcIP) &&
			slices.ContainsFunc(t.networks, func(n *network) bool { return n.router == r && n != r.nexthop.network && d.arrivesIn(n) }) {
			return drawFrameOf(dice, t, shapes, forgeries)
		}
	}
	return d
}

// arrivesIn reports whether a frame is sent in the broadcast domain of a network.
func (f frame) arrivesIn(n *network) bool {
	if f.vm != nil {
		return sameSegment(f.vm.network, n)
	}
	segment := &network{physical: f.lan}
	if len(f.tags) > 0 {
		segment.segment = f.tags[0]
	}
	return sameSegment(segment, n)
}
