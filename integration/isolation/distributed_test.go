package isolation

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/packet"
)

// This file draws distributed floating IPs, and has their part of the oracle. They change by which uplink a frame
// leaves, and not which VMs get it.

// publicHost ends the address of the ports that drawDistribution adds.
const publicHost = firstVMHost + vmHosts

// drawDistribution has the external network distribute floating IPs if a worker is a gateway. Each tunnel network then
// gets a VM with one that is no member, so tenants have equal fixed addresses on one node.
func (t *topology) drawDistribution(d dice) {
	if t.distributed = len(t.combinedNodes()) > 0; !t.distributed {
		return
	}
	for i, n := range where(t.networks, func(n *network) bool { return n.member != nil }) {
		p := t.addPort(n, workers[(i+1)%2], publicHost)
		p.floating = outside.address(50 + len(t.ports))
		p.groups = pick(d, [][]*group{t.groups[:1], t.groups[:1], {pick(d, t.groups)}})
	}
}

func (t *topology) combinedNodes() []string {
	return where(t.gateways, func(g string) bool { return g != dedicatedGateway })
}

// isDistributed reports whether a port's own node answers for its floating IP. p may be nil.
func (t *topology) isDistributed(p *port) bool {
	return t.distributed && p != nil && outside.cidr.Contains(p.floating) &&
		p.network.isTunnel() && p.network.member != p && slices.Contains(t.gateways, p.worker)
}

// hasExternalSide reports whether a node is a router's gateway, or answers for one of its floating IPs.
func (t *topology) hasExternalSide(r *router, node string) bool {
	return r.gateway == node || slices.ContainsFunc(t.ports, func(p *port) bool { return p.network.router == r && p.worker == node && t.isDistributed(p) })
}

// exitOf returns the node by whose uplink a router sends a frame of one of its networks.
func (t *topology) exitOf(f frame, from *network) string {
	p := t.owner(from, f.srcIP)
	isBalanced := slices.ContainsFunc(t.forwards, func(x forward) bool {
		return x.address == f.dstIP && x.network.router == from.router && t.routerWith(f.dstIP) == from.router
	})
	if t.isDistributed(p) && p.mac == f.src && !isBalanced {
		return p.worker
	}
	return from.router.gateway
}

// translates reports whether a node needs no other to deliver what is for an external address.
func (t *topology) translates(node string, ip netip.Addr) bool {
	p := t.withFloatingIP(ip)
	return t.gatewayOf(ip) == node || p != nil && p.network.router.gateway == node
}

// viaOtherGateway follows a frame of the external network to the gateway that has its destination MAC, if that does
// not answer for the address. The hub shows the frame to the one that does too, so a VM gets two copies. A switch would not.
func (t *topology) viaOtherGateway(f frame) []string {
	p, node := t.withFloatingIP(f.dstIP), t.gatewayMACs[f.dst]
	if p != nil && f.dst == p.mac {
		node = p.network.router.gateway // which has answered with that MAC before the network had the field
	}
	switch {
	case !t.distributed || p == nil || node == "" || node == t.gatewayOf(f.dstIP):
		return nil
	case t.translates(node, f.dstIP):
		return t.toFloatingIP(f)
	case f.afterHop().expires():
		return []string{uplinkName(node, external)}
	}
	return append(t.toFloatingIP(f.afterHop()), uplinkName(node, external))
}

const (
	fromFloatingIP = "from a distributed floating IP"
	toAnyMAC       = "to a floating IP at any MAC"
	asFloatingIP   = "from outside, as a floating IP's VM"
)

func (d *draft) distributedPort() *port { return pick(d.dice, where(d.ports, d.isDistributed)) }

var distributedShapes = []variation{
	{fromFloatingIP, 6, func(d *draft) {
		d.sendFrom(d.isDistributed)
		inside := pick(d.dice, d.portsBehind(d.network.router.name))
		d.dstIP = pick(d.dice, []netip.Addr{internet, internet, inside.ip, inside.network.address(vipHost), behindVM.Addr().Next(), pick(d.dice, d.ports).ip})
	}},
	{routedOnLink, 6, func(d *draft) {
		d.sendFrom(func(p *port) bool { return d.isDistributed(p) || d.oneIn(8) })
		anyFloating := pick(d.dice, where(d.ports, func(p *port) bool { return p.floating.IsValid() })).floating
		d.dstIP = pick(d.dice, []netip.Addr{d.distributedPort().floating, anyFloating, pick(d.dice, d.forwards).address, outside.address(lanHost)})
	}},
	{toAnyMAC, 6, func(d *draft) {
		p := pick(d.dice, where(d.ports, func(p *port) bool { return p.floating.IsValid() && p.network.isTunnel() })) // the wire repeats no frame twice
		to := pick(d.dice, []mac{p.mac, broadcast, d.routers[0].externalMAC, pick(d.dice, d.routers).externalMAC, pick(d.dice, d.routers).mac})
		source := pick(d.dice, []netip.Addr{internet, internet, pick(d.dice, d.portsBehind(p.network.router.name)).ip})
		d.frame = frame{lan: external, src: pick(d.dice, []mac{lanHostMAC, p.network.router.mac}), dst: to, etherType: typeIPv4, srcIP: source, dstIP: p.floating, udpPort: d.udpPort}
	}},
	{asFloatingIP, 1, func(d *draft) {
		d.sendFrom(d.isDistributed)
		d.vm, d.lan, d.dstIP = nil, external, internet
	}},
}

func drawForDistribution(d dice, t *topology) *draft {
	_, forgeries := t.variations()
	if d.oneIn(2) {
		forgeries = named(forgeries, honest)
	}
	return drawFrameOf(d, t, distributedShapes, forgeries)
}

func (t tally) distributionGaps() []string {
	return t.require([]string{"shape: " + fromFloatingIP, "shape: " + toAnyMAC}, []string{"shape: " + asFloatingIP})
}

// answerProbe answers as the upstream router if a frame is a gateway's probe of it.
func (w *wire) answerProbe(intf string, data []byte) error {
	probe, err := packet.ParseARP(data)
	if err != nil || probe.Op != packet.ARPRequest || !probe.SenderIP.IsUnspecified() || probe.TargetIP.String() != lab.PeerIP {
		return nil //nolint:nilerr // it is another frame
	}
	upstream, err := model.ParseMAC(lab.PeerMAC)
	if err != nil {
		return err
	}
	return w.write(packet.ReplyFrame(packet.ARP{SenderMAC: upstream, SenderIP: probe.TargetIP, TargetMAC: probe.SenderMAC, TargetIP: probe.SenderIP}), intf)
}

// waitUntilFit answers probes until the combined nodes translate floating IPs. Afterwards no gateway gets a reply, which changes nothing.
func (w *world) waitUntilFit() {
	w.wire.answersProbes = true
	defer func() { w.wire.answersProbes = false }()
	// Probes pause for 30 s if the first ones have had no reply.
	for deadline := time.Now().Add(ovs.Patience(time.Minute)); ; {
		w.must(w.wire.receiveUntil(200*time.Millisecond, func() bool { return false }))
		err := testbed.CheckFloatingNetwork(w.ctx, w.Server, outside.id, w.topology.combinedNodes()...)
		if err == nil || time.Now().After(deadline) {
			w.must(err)
			return
		}
	}
}

// resolveFloatingIPs learns the gateways' MACs, and checks that only the right node answers for each floating IP.
func (w *world) resolveFloatingIPs(t *topology) {
	ask := func(ip netip.Addr) int {
		request := markerRequest(outside, 0)
		request.dstIP = ip
		return w.send(request)
	}
	routers, ports := map[*router]int{}, map[*port]int{}
	for _, r := range w.topology.routers { // each gateway has one for its markers
		routers[r] = ask(r.snat)
	}
	for _, p := range where(t.ports, func(p *port) bool { return p.floating.IsValid() }) {
		ports[p] = ask(p.floating)
	}
	w.drain()
	t.gatewayMACs = map[mac]string{}
	for r, id := range routers {
		for _, a := range w.wire.arrivals[id] {
			t.gatewayMACs[a.src] = r.gateway
		}
	}
	for p, id := range ports {
		node := t.gatewayOf(p.floating)
		if got := w.wire.arrivals[id]; len(got) != 1 || got[0].place != uplinkName(node, external) || t.gatewayMACs[got[0].src] != node {
			w.t.Errorf("%s of %s is answered by %v, want %s with its own MAC", p.floating, p.name, got, node)
		}
	}
}

// centralize removes distributedFloatingIps from the external network.
func (w *world) centralize(t *topology) {
	t.distributed, w.topology.distributed = false, false
	writer := world{topology: w.topology, create: func(kind string, body object) {
		w.Must(w.ctx, http.MethodPut, server.ObjectPath(kind, fmt.Sprint(body["networkId"])), body)
	}}
	writer.createNetwork(outside)
	w.waitForRules()
	w.waitUntilInForce()
}
