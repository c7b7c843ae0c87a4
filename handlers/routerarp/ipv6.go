package routerarp

import (
	"net/netip"

	"github.com/mdlayher/ndp"

	"kvnet/handlers"
	"kvnet/handlers/internal/offload"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// An IPv6 upstream router is probed in the same rounds, by neighbour solicitations. The switch learns its MAC itself, so
// there is nothing to resolve or check.

// routesIPv6 reports whether a router needs its IPv6 upstream router.
func routesIPv6(db state.View, router string) bool {
	return len(handlers.RoutingTableOf(db.In(model.IPv6), router).Routed) > 0
}

var anyRoutesIPv6 = state.NewFact(func(db state.View, _ struct{}) bool {
	for st := range db.RouterStatusesNear(netip.PrefixFrom(netip.IPv6Unspecified(), 0)) {
		if routesIPv6(db, st.Name) {
			return true
		}
	}
	return false
})

// gateway computes the rules that send the leader and the agent the neighbour advertisements for a gateway's own MAC.
func gateway(db state.View, n *model.Node, out *rule.Output) {
	if !n.IsGateway() || n.GatewayDPID() == 0 || !anyRoutesIPv6.Of(db, struct{}{}) {
		return
	}
	set := out.Owner(db.In(model.IPv6), Name, "node", n.Hostname)
	advertisement := set.On(n.GatewayDPID()).ToMAC(handlers.ExternalMAC(db, n)).Discovery(flow.NeighbourAdvertisement)
	advertisement.In(flow.TableGwEntry, flow.PriorityICMP).Goto(flow.TableGwMetered)
	advertisement.In(flow.TableGwMetered, flow.PriorityGeneral).
		Do(flow.Meter{ID: flow.MeterIDMin}, handlers.HeadersToController, flow.ToControllerID{ID: offload.RoutersID})
}

// solicitations are the probes of a round. They come from the gateway's link-local address: one from no address could make
// a starting upstream router give up its own. Once one has been missed, a router of the path asks too, as it does for its
// traffic. So the probes do not fail on a path that works.
func (p *path) solicitations() (out [][]byte) {
	sources := []netip.Addr{model.WithMAC(model.LinkLocal, p.mac)}
	for m := range p.hop.routers[p.gateway] {
		if p.hasMissed && m.address.IsValid() {
			sources = append(sources, m.address)
			break
		}
	}
	to, link := p.hop.ip, packet.Ethernet{Src: p.mac, Dst: p.responder}
	if p.responder.IsZero() {
		to = packet.SolicitedNode(to)
		link.Dst = packet.MulticastMAC(to)
	}
	for _, source := range sources {
		frame, _ := packet.NDFrame(link, source, to, &ndp.NeighborSolicitation{ // it fails only for IPv4 addresses
			TargetAddress: p.hop.ip, Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: p.mac[:]}},
		})
		out = append(out, frame)
	}
	return out
}

// parseReply returns an ARP packet, or a neighbour advertisement as the reply to a probe.
func parseReply(frame []byte) (packet.ARP, bool) {
	d, _ := packet.ParseIP(frame)
	if m, ok := d.ND().(*ndp.NeighborAdvertisement); ok {
		a := packet.ARP{Op: packet.ARPReply, VLAN: d.Link.VLAN, SenderMAC: d.Link.Src, SenderIP: m.TargetAddress, TargetIP: netip.IPv6Unspecified()}
		return a, m.Solicited
	}
	a, err := packet.ParseARP(frame)
	return a, err == nil
}
