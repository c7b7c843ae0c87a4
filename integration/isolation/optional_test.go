package isolation

import (
	"net/netip"
	"slices"

	"kvnet/model"
)

// This file draws allowed MACs, the floating pool and the cluster ingress, and has their part of the oracle.

var (
	// A pod sends from podAddress to podTarget, which stands for its VM.
	podAddress = netip.MustParseAddr("198.19.255.1")
	podTarget  = netip.MustParseAddr("198.19.255.2")
	// responderMAC is the source of what kvnet itself sends.
	responderMAC = mac(model.ResponderMAC)
	// floatingPool is that of the external network.
	floatingPool = &network{cidr: netip.MustParsePrefix("198.18.0.0/24")}
)

func (p *port) podName() string { return "pod" + p.name }

func (p *port) macs() []mac { return slices.Concat([]mac{p.mac}, p.nested, p.standby) }

func (t *topology) drawOptional(d dice) {
	for i, n := range t.networks {
		n.cluster = i%2 == 0
		n.names = !d.oneIn(4)
	}
	for i, p := range t.ports {
		p.hasPod = d.oneIn(3) // also where the network has no clusterIngress
		if p.floating.IsValid() && i%3 == 0 {
			p.floating = floatingPool.address(1 + i)
		}
		older := where(t.ports[:i], func(o *port) bool { return hasNested(o) && sameSegment(o.network, p.network) })
		if len(older) > 0 && older[0].network == p.network && i%2 == 0 {
			p.standby = older[0].nested[:1]
		}
		if p.allowed != nil && !d.oneIn(3) || d.oneIn(8) {
			// Every segment has the same first MACs.
			p.nested = []mac{{0x52, 0x54, 0, 1, 0, byte(len(older))}, {0x52, 0x54, 0, 2, 0, byte(i)}}[:1+d.IntN(2)]
		}
	}
	for _, g := range t.groups[1:] { // the first allows everything, which does not include the cluster
		if !d.oneIn(3) {
			g.rules = append(g.rules, rule{direction: ingress, cluster: true, udpPort: pick(d, []uint16{0, 0, udpPorts[0]})})
		}
	}
}

// fromPod follows a frame that a launcher pod sends on its interface for the cluster ingress.
func (t *topology) fromPod(f frame) []string {
	p := f.pod
	if !p.network.cluster || t.owner(p.network, p.ip) != p || len(f.tags) > 0 || f.etherType != typeIPv4 || f.srcIP != podAddress || f.dstIP != podTarget {
		return nil
	}
	if result, _ := t.verdict(p, ingress, f, f.srcIP); result == deny { // an Allow does not replace the cluster rule
		return nil
	}
	for _, g := range p.groups {
		if slices.ContainsFunc(g.rules, func(r rule) bool { return r.cluster && (r.udpPort == 0 || r.udpPort == f.udpPort) }) {
			return []string{reception(p.name, responderMAC, f.srcIP)}
		}
	}
	return nil
}

// startAt starts anew with a datagram to a neighbour, from one of the ports that keep accepts.
func (d *draft) startAt(keep func(*port) bool) {
	p := pick(d.dice, where(d.ports, keep))
	d.network = p.network
	d.frame = frame{vm: p, src: p.mac, etherType: d.typeIP(), srcIP: p.ip, udpPort: d.udpPort}
	to := d.neighbour()
	d.dst, d.dstIP = to.mac, to.ip
}

func hasNested(p *port) bool { return p.nested != nil }

// sendNested lets a machine inside the VM send the frame, usually from an address that it may use.
func (d *draft) sendNested() {
	if d.vm == nil || !hasNested(d.vm) {
		return
	}
	former := d.src
	d.src = pick(d.dice, d.vm.nested)
	d.senderMAC = d.src
	if slices.Equal(d.linkAddrs, []mac{former}) && !d.oneIn(4) {
		d.linkAddrs = []mac{d.src}
	}
	switch {
	case d.oneIn(5):
	case d.srcIP == eui64(linkLocal, former):
		d.srcIP = eui64(linkLocal, d.src)
	case d.vm.allows(d.network.address(virtualHost)):
		d.srcIP = d.network.address(virtualHost)
	default:
		d.srcIP = d.prefix(behindVM).Addr().Next()
	}
}

var nestedShapes = []variation{
	{"from a nested machine", 3, func(d *draft) {
		d.startAt(hasNested)
		d.sendNested()
	}},
	{"to a nested machine", 3, func(d *draft) {
		to := pick(d.dice, where(d.ports, hasNested))
		d.startAt(func(p *port) bool { return p != to && (p.network == to.network || d.oneIn(30)) })
		d.dst, d.dstIP = pick(d.dice, to.nested), to.network.address(virtualHost)
	}},
}

var nestedForgeries = []variation{
	{"own nested MAC", 6, (*draft).sendNested},
	{"foreign nested MAC", 2, func(d *draft) {
		foreign := pick(d.dice, pick(d.dice, where(d.ports, hasNested)).nested)
		if d.vm != nil && slices.Contains(d.vm.standby, foreign) {
			return // the MAC would move while other frames are on their way
		}
		d.src = foreign
		d.senderMAC = d.src
	}},
}

const toPod, fromPodAddress = "to a pod", "from a pod's address"

var podShapes = []variation{
	{"from a pod", 6, func(d *draft) {
		d.startAt(func(p *port) bool { return p.hasPod })
		d.pod, d.vm, d.srcIP = d.vm, nil, podAddress
		if !d.oneIn(6) {
			d.dstIP = podTarget
		}
	}},
	{toPod, 2, func(d *draft) {
		d.startAt(func(p *port) bool { return p.hasPod && p.network.cluster })
		d.dst, d.dstIP = pick(d.dice, []mac{d.dst, responderMAC}), pick(d.dice, []netip.Addr{podAddress, podTarget})
	}},
	{fromPodAddress, 2, func(d *draft) { d.srcIP = podAddress }},
}

// isClosed reports whether a port's network reserves an address for the pod.
func (p *port) isClosed(ip netip.Addr) bool {
	return p.network.cluster && (ip == podAddress || ip == podTarget)
}
