package network

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/announce"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// overlay connects a tunnel network to the gateway of its router.
func overlay(db state.View, site handlers.Site, n *model.Network) (rules []flow.Rule, missing *model.Problem) {
	t := handlers.TunnelOf(db, n.ID)
	data := handlers.DataAddress(db, site.Hostname)
	switch {
	case t.Problem != nil:
		return nil, t.Problem
	case site.Tunnel == 0:
		return nil, waitfor.TunnelBridge(site.Hostname)
	case !data.Is4():
		return nil, waitfor.DataAddress(site.Hostname)
	}
	rules = admitTunnel(db, site, n, t)
	segment := handlers.TunnelSegment(t.Segment)
	for _, e := range handlers.EndpointsOf(db, n.ID) {
		r := flow.Rule{
			Switch: e.DPID, Table: flow.TableForward, Priority: flow.PrioritySpecific,
			Match: flow.Match{Registers: segment.Exactly(), EthDst: site.MAC}, Actions: t.To(data),
		}
		if e.Worker == site.Hostname {
			r.Actions, r.Goto = nil, flow.TableOutput
		}
		rules = append(rules, r)
	}
	if db.Family().Has(n.GatewayIP) {
		rules = append(rules, site.EchoRules(n.GatewayIP)...) // for the router's other networks
	}
	return rules, nil
}

// onWorkers are the responders of a tunnel network. They need no gateway, as routing on workers needs none.
// Neither do the rules for the router's marker, which so are in place before it comes to a combined node.
func onWorkers(db state.View, mac model.MAC, n *model.Network) (rules []flow.Rule) {
	t := handlers.TunnelOf(db, n.ID)
	if t.Problem != nil {
		return nil
	}
	segment := handlers.TunnelSegment(t.Segment)
	for _, ip := range handlers.GatewayAddressesOf(db, n) {
		for _, s := range handlers.SwitchesOf(db, n.ID) {
			rules = append(rules, responders(s, segment, mac, n.ID, ip)...)
		}
	}
	if handlers.HasCombinedNodes(db) {
		marker := handlers.MarkerRules(mac, segment)
		for _, e := range handlers.EndpointsOf(db, n.ID) {
			rules = append(rules, handlers.On(e.DPID, marker...)...)
		}
	}
	return rules
}

// responders answer ARP and pings for the gateway address on a worker. A gratuitous ARP tells the VMs
// there when the address comes to a router with another MAC.
func responders(s handlers.Switch, segment handlers.Segment, mac model.MAC, network string, ip netip.Addr) []flow.Rule {
	responder := handlers.InSegment(segment, handlers.ARPResponder{Switch: s.DPID, IP: ip, MAC: mac, SourceLast: true}.Rule())
	responder.Announce = announce.OnWorker(s, segment, mac, network, ip)
	echo := handlers.InSegment(segment, handlers.EchoResponder(s.DPID, mac, ip))
	echo.Match.EthDst = model.MAC{}
	return []flow.Rule{responder, echo}
}
