package isolation

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/routing"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

// FRR announces the routes of a VTEP, but the wire stands at its address, and sends and receives all its packets.

const (
	// vtepInterface is the wire's end of the cable to the leaf.
	vtepInterface = "vtep"
	// idleVNI is announced by the leaf, and belongs to no network.
	idleVNI = 10999
)

var leafMAC = mac{2, 0x1e, 0xaf, 0, 0, 2}

// drawFabric stretches the VXLAN networks, but for some of the peers', and puts one router into the VRF.
func (t *topology) drawFabric(d dice) {
	t.vrf = t.routers[0].name
	for i, n := range t.networks {
		if n.kind != "VXLAN" || n.plain || !t.works(n) || slices.Contains(peerNetworks, n.id) && d.oneIn(2) {
			continue
		}
		if n.vni = 10000 + i; slices.Contains(t.routers[:4], n.router) {
			t.vrf = n.router.name
		}
	}
}

func (t *topology) stretched() []*network {
	return where(t.networks, func(n *network) bool { return n.vni != 0 })
}

// checkFabric checks frames while networks are stretched, and those of the VTEP again when they no longer are.
func (w *world) checkFabric(d dice, drawn *topology, count int, total, total6 tally) {
	drawn.drawFabric(d)
	toVTEP := w.markers[slices.IndexFunc(w.markers, func(m marker) bool { return m.vm != nil })].vm.network
	toVTEP.vni = idleVNI - 1
	stretched, vrf := w.topology.stretched(), drawn.routerNamed(drawn.vrf)
	w.startLeaf(stretched)
	write := func() {
		w.topology.vrf = drawn.vrf
		writer := world{topology: w.topology, create: func(kind string, body object) {
			w.Must(w.ctx, http.MethodPut, server.ObjectPath(kind, fmt.Sprint(cmp.Or(body["networkId"], body["name"]))), body)
		}}
		for _, n := range stretched {
			writer.createNetwork(n)
		}
		writer.createRouter(vrf)
	}
	write()
	const prefixes = 2
	w.waitForLearnedRoutes(len(stretched) + 1 + prefixes)
	usual := w.markers
	w.markers = append(slices.Clip(usual), w.topology.markersOfVTEP(toVTEP)...)
	w.waitUntilInForce()
	w.check(d, drawn, drawForFabric, count, total)
	w.check(d, drawn.inIPv6(), drawForFabric, count, total6)

	if w.t.Failed() {
		w.t.FailNow() // so that the saved rules are those of the failure
	}

	var earlier []*draft
	for range framesPerBatch {
		earlier = append(earlier, drawFromVTEP(d, drawn))
	}
	w.markers, drawn.vrf = usual, ""
	for _, n := range stretched {
		n.vni = 0
	}
	write()
	w.waitForLearnedRoutes(0)
	w.waitUntilInForce()
	w.check(d, drawn, func(d dice, _ *topology) *draft { return pick(d, earlier) }, len(earlier), tally{})
}

// markersOfVTEP pass the tunnels between the VTEP and each worker, in both directions.
func (t *topology) markersOfVTEP(n *network) (markers []marker) {
	for _, p := range t.portsOf(n)[:len(workers)] {
		out := frame{vm: p, src: p.mac, dst: lanHostMAC, etherType: typeIPv4, srcIP: p.ip, dstIP: n.address(lanHost), udpPort: udpPorts[0]}
		in := frame{src: lanHostMAC, dst: p.mac, etherType: typeIPv4, srcIP: out.dstIP, dstIP: p.ip, udpPort: udpPorts[0]}
		in.vtep = arrivalFromVTEP{vni: n.vni, worker: p.worker}
		markers = append(markers, marker{out, n.toVTEP()}, marker{in, []string{p.name}})
	}
	return markers
}

func (w *world) startLeaf(stretched []*network) {
	vnis := []uint32{idleVNI}
	for _, n := range stretched {
		vnis = append(vnis, uint32(n.vni))
	}
	leaf := routing.StartLeaf(w.ctx, w.t, w.Bare.Bare, vnis...)
	w.must(lab.Veth(w.ctx, leaf.NS, "wire", w.wire.ns, vtepInterface))
	w.must(w.wire.readInterfaces())
	gateway := vrfSubnet.address(gatewayHost)
	w.must(leaf.Batch(w.ctx, fmt.Sprintf(`link set wire address %s
		address del %s/32 dev lo
		route add %s dev wire
		neighbour add %[2]s lladdr %[4]s dev wire
		address add %[5]s/24 dev office
		address add %[6]s/64 dev office nodad
		`, leafMAC, routing.VTEP, routing.VTEPs, lanHostMAC, gateway, address6(gateway))))
}

func (w *world) waitForLearnedRoutes(want int) {
	w.Eventually(fmt.Sprint(want, " learned routes"), func() error {
		var listed struct{ EVPNRoutes []struct{ State string } }
		err := w.Read(w.ctx, "/kvnet/v1/evpn-routes", &listed)
		if learned := where(listed.EVPNRoutes, func(r struct{ State string }) bool { return r.State != "Local" }); len(learned) != want {
			return errors.Join(err, fmt.Errorf("there are %d", len(learned)))
		}
		return err
	})
	w.waitForRules()
}

// encapsulate returns the packet that carries a frame of a VTEP through the leaf.
func (w *world) encapsulate(a arrivalFromVTEP, frame []byte) ([]byte, error) {
	from := testsite.Endpoint{MAC: lanHostMAC[:], IP: routing.VTEP}
	if a.isStranger {
		from.IP = from.IP.Next()
	}
	link, ip := testsite.Headers(from, testsite.Endpoint{MAC: leafMAC[:], IP: lab.DataIP(model.IPv4, w.HostNumber(a.worker))}, layers.IPProtocolUDP)
	udp := &layers.UDP{SrcPort: 50000, DstPort: model.VXLANPort}
	if err := udp.SetNetworkLayerForChecksum(ip); err != nil {
		return nil, err
	}
	return probe.Serialize(link, ip, udp, &layers.VXLAN{ValidIDFlag: true, VNI: uint32(a.vni)}, gopacket.Payload(frame))
}

// decapsulate returns the VNI of a packet for the VTEP as a place, and its frame.
func decapsulate(packet []byte) (place string, frame []byte) {
	const vniAt, frameAt = 14 + 20 + 8 + 4, 14 + 20 + 8 + 8
	if len(packet) < frameAt {
		return vtepInterface, packet
	}
	return inVNI(int(binary.BigEndian.Uint32(packet[vniAt:]) >> 8)), packet[frameAt:]
}

const (
	toTheVRF     = "to the VRF"
	asTheVRF     = "from outside, with a source of the VRF"
	toRemoteHost = "to a host at the VTEP"
	fromTheVTEP  = "from the VTEP"
	fromTheVRF   = "from the VRF"
	inOtherVNI   = "from the VTEP, in a segment id or an idle VNI"
	fromStranger = "from a VTEP that has announced nothing"
)

var fabricShapes = []variation{
	{toTheVRF, 12, func(d *draft) {
		d.sendFrom(func(p *port) bool { return p.network.router.name == d.vrf || d.oneIn(10) })
		d.dstIP = d.addr(pick(d.dice, []netip.Addr{vrfSubnet.address(lanHost), vrfSubnet.address(lanHost), netip.MustParseAddr("100.64.1.1")}))
	}},
	{asTheVRF, 4, func(d *draft) {
		d.fromOutsideWithPrivateSource()
		d.srcIP = d.addr(vrfSubnet.address(lanHost))
	}},
	{toRemoteHost, 6, func(d *draft) { d.dst, d.dstIP = lanHostMAC, d.network.address(lanHost) }},
}

func (t *topology) isInFabric(n *network) bool {
	return n.vni != 0 || n.router != nil && n.router.name == t.vrf
}

func drawForFabric(d dice, t *topology) *draft {
	if d.oneIn(2) {
		return drawFromVTEP(d, t)
	}
	shapes, forgeries := t.variations()
	for {
		f := drawFrameOf(d, t, slices.Concat(shapes, fabricShapes), forgeries)
		// A worker may drop a frame for another router's MAC and VIP, instead of flooding it.
		isForForeignVIP := f.forgery == "foreign router's MAC" && f.dstIP.As16()[15] == vipHost
		if !isForForeignVIP && (t.isInFabric(f.network) || f.shape == toTheVRF || f.shape == asTheVRF) {
			return f
		}
	}
}

// drawFromVTEP lets the VTEP send what a VM might. Mostly a host of its own takes the place of that VM.
func drawFromVTEP(d dice, t *topology) *draft {
	f := drawFrame(d, t)
	for f.vm == nil || !t.isInFabric(f.network) || f.wrapping.isFragment() || f.wrapping == atomicFragment && ovs.InKernel() {
		f = drawFrame(d, t)
	}
	sender, n := f.vm, f.network
	f.vm, f.vtep = nil, arrivalFromVTEP{vni: n.vni, worker: pick(d, workers), isStranger: d.oneIn(15)}
	if to := where(t.ports, func(p *port) bool { return p.mac == f.dst }); len(to) > 0 && !d.oneIn(8) {
		f.vtep.worker = to[0].worker
	}
	source := n.address(lanHost)
	switch {
	case d.oneIn(10):
		f.vtep.vni = pick(d, []int{pick(d, t.networks).segment, n.segment, idleVNI, pick(d, t.stretched()).vni})
	case n.vni == 0 || n.router != nil && n.router.name == t.vrf && d.oneIn(3):
		f.vtep.vni, source = routedVNI, pick(d, []netip.Addr{source, t.addr(vrfSubnet.address(lanHost)), t.addr(vrfSubnet.address(lanHost))})
	}
	if f.vtep.vni == routedVNI { // only these workers are announced as next hops
		ports := where(t.portsBehind(t.vrf), func(p *port) bool { return p.network.isTunnel() })
		if f.vtep.worker = pick(d, ports).worker; d.oneIn(2) {
			f.dstIP = pick(d, ports).ip
		}
	}
	f.vtep.vni = cmp.Or(f.vtep.vni, idleVNI)
	if !d.oneIn(8) && f.src == sender.mac {
		f.src, f.senderMAC = lanHostMAC, lanHostMAC
	}
	if !d.oneIn(8) {
		own := map[netip.Addr]netip.Addr{sender.ip: source, sender.linkLocal(): eui64(linkLocal, lanHostMAC)}
		f.srcIP, f.target = cmp.Or(own[f.srcIP], f.srcIP), cmp.Or(own[f.target], f.target)
	}
	return f
}

func (d *draft) fabricClass() string {
	switch {
	case d.vtep.isStranger:
		return fromStranger
	case d.vtep.vni == routedVNI:
		return fromTheVRF
	case slices.ContainsFunc(d.stretched(), func(n *network) bool { return n.vni == d.vtep.vni }):
		return fromTheVTEP
	}
	return inOtherVNI
}

func (t tally) fabricGaps() []string {
	return t.require([]string{fromTheVTEP, fromTheVRF}, []string{fromStranger, inOtherVNI, "shape: " + toTheVRF, "shape: " + asTheVRF, "shape: " + toRemoteHost})
}
