package isolation

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
)

// flow is a UDP request that has reached a VM or the external network, and the response that has come back.
type flow struct {
	shape             string
	request, response frame
}

// flowShapes returns the shapes of the frames that open flows.
func (t *topology) flowShapes() []variation {
	shapes, _ := t.variations()
	names := []string{"unicast", "routed", "to a VIP", "to a routed prefix"}
	if !t.isIPv6 {
		names = append(names, routedOnLink, "to a floating IP", toSharedAddress)
	}
	return append(named(shapes, names...), variation{"to a peer", 4, (*draft).toPeer}, variation{toInternet, 8, func(d *draft) {
		d.toRouter()
		d.dstIP = d.addr(internet)
	}})
}

const toInternet = "to the internet"

// openFlows sends honest requests, and responds to each one where it has arrived. Each response must reach its client.
func (w *world) openFlows(d dice, t *topology) []flow {
	requests := map[int]*draft{}
	var ids []int
	for len(ids) < framesPerBatch {
		f := drawFrameOf(d, t, t.flowShapes(), named(forgeries, honest))
		if f.ttl != 0 || f.wrapping != plain || f.vm == nil && f.lan != external || len(t.expect(f.frame)) == 0 {
			continue
		}
		id := w.send(f.frame)
		f.sourcePort = ownPort(id)
		requests[id], ids = f, append(ids, id)
	}
	w.drain()

	var flows []flow
	var responses []int
	for _, id := range ids {
		request := requests[id]
		response, ok := w.responseTo(t, id)
		// The wire has no upstream router, which would bring the response back to a routed prefix.
		isDetour := request.vm != nil && t.gatewayOf(request.dstIP) != "" && response.dstIP == request.srcIP
		if ok && !isDetour {
			flows = append(flows, flow{request.shape, request.frame, response})
			responses = append(responses, w.send(response))
		}
	}
	w.drain()
	for i, x := range flows {
		w.expectResponse("before a handover", x, responses[i])
	}
	return flows
}

// responseTo returns the response of the VM at which a request has ended, or of the internet.
func (w *world) responseTo(t *topology, id int) (response frame, ok bool) {
	arrivals := w.wire.arrivals[id]
	if len(arrivals) == 0 {
		return frame{}, false
	}
	request := gopacket.NewPacket(w.wire.lastCopy[id], layers.LayerTypeEthernet, gopacket.Default)
	link, udp := request.LinkLayer().(*layers.Ethernet), request.TransportLayer().(*layers.UDP)
	client, server := request.NetworkLayer().NetworkFlow().Endpoints()
	response = frame{src: mac(link.DstMAC), dst: mac(link.SrcMAC), etherType: t.typeIP(), sourcePort: uint16(udp.DstPort), udpPort: uint16(udp.SrcPort)}
	response.srcIP, _ = netip.AddrFromSlice(server.Raw())
	response.dstIP, _ = netip.AddrFromSlice(client.Raw())
	end := arrivals[len(arrivals)-1].place
	if response.vm = t.portNamed(end); response.vm != nil {
		if neighbour := t.owner(response.vm.network, response.dstIP); neighbour != nil {
			response.dst = neighbour.mac // as a guest resolves it, even if the request has passed the router
		}
		return response, true
	}
	response.lan = external
	return response, isOutside(end) && response.srcIP == t.addr(internet)
}

func isOutside(place string) bool { return strings.HasSuffix(place, "-"+external) }

// expectResponse checks that the client of a flow has got a response, and no other VM.
func (w *world) expectResponse(when string, x flow, id int) {
	seen := w.wire.places(id)
	var want []string
	if x.request.vm != nil {
		want = []string{x.request.vm.name}
	}
	if !slices.Equal(vmsAmong(seen), want) || want == nil && !slices.ContainsFunc(seen, isOutside) {
		w.t.Errorf("%s (%s): %s\nis the response to %s\nseen %v", when, x.shape, x.response, x.request, seen)
	}
}

// portNamed returns a port, or nil.
func (t *topology) portNamed(name string) *port {
	if i := slices.IndexFunc(t.ports, func(p *port) bool { return p.name == name }); i >= 0 {
		return t.ports[i]
	}
	return nil
}

// vmsAmong returns the names of the VMs among places or receptions.
func vmsAmong(places []string) (names []string) {
	for _, place := range places {
		if name, _, _ := strings.Cut(place, "<"); strings.HasPrefix(name, vmPrefix) {
			names = append(names, name)
		}
	}
	return names
}
