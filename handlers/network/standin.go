package network

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// HasStandIn reports whether the switches answer ARP for the gateway address of a network without a router. A guest sends
// DNS queries and responses to its pod to the gateway, and so not at all until that is resolved.
func HasStandIn(db state.View, network string) bool {
	n := handlers.NetworkOf(db, network)
	return n != nil && (n.DNSDomain != "" || n.ClusterIngress) && n.Type.IsTunnel() && n.GatewayIP.Is4() &&
		!handlers.GatewayAddress(db, network).IsValid() && db.HolderOfAddress(network, n.GatewayIP) == nil
}

func standIn(db state.View, n *model.Network, give handlers.Give) {
	if !HasStandIn(db, n.ID) || handlers.TunnelOf(db, n.ID).Problem != nil {
		return
	}
	segment := handlers.TunnelSegment(handlers.TunnelOf(db, n.ID).Segment)
	rules := []flow.Rule{
		handlers.InSegment(segment, handlers.ARPResponder{IP: n.GatewayIP, MAC: model.ResponderMAC}.Rule()),
		// A port with this MAC must not get what the others send to their gateway.
		{Table: flow.TableServices, Priority: flow.PriorityFallback, Match: flow.Match{Registers: segment.Exactly(), EthDst: model.ResponderMAC}},
	}
	// A VM may still become the gateway. It probes for the address, and announces it.
	for _, sender := range []netip.Addr{netip.IPv4Unspecified(), n.GatewayIP} {
		m := flow.Match{Registers: segment.Exactly(), EthType: flow.EthTypeARP, ARPSPA: flow.Host(sender), ARPTPA: flow.Host(n.GatewayIP)}
		rules = append(rules, flow.Rule{Table: flow.TableServices, Priority: flow.PriorityException + 1, Match: m, Goto: flow.TableEgress})
	}
	var set flow.Set
	for _, s := range handlers.SwitchesOf(db, n.ID) {
		set.Rules = handlers.AppendOn(set.Rules, s.DPID, rules...)
	}
	give(handlers.OwnerOf(name, "stand-in", n.ID), set, nil)
}
