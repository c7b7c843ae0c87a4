package network

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// HasStandIn reports whether the switches answer ARP for the gateway address of a network without a router. A guest sends
// DNS queries and responses to its pod to the gateway, and so not at all until that is resolved. They do not if a port has
// that address, as its own or as a single allowed one.
func HasStandIn(db state.View, network string) bool {
	n := handlers.NetworkOf(db, network)
	return n != nil && (n.DNSDomain != "" || n.ClusterIngress) && n.Type.IsTunnel() && n.GatewayIP.Is4() &&
		!handlers.GatewayAddress(db, network).IsValid() && db.HolderOfAddress(network, n.GatewayIP) == nil &&
		!slices.ContainsFunc(gatewayGrants.Of(db, network), netip.Prefix.IsSingleIP)
}

// gatewayGrants are the allowed prefixes of a network's ports that contain its gateway address.
var gatewayGrants = state.NewFact(state.NewUnion(state.WithOtherAddresses,
	func(db state.View, network string, p *model.Port) []netip.Prefix {
		n := handlers.NetworkOf(db, network)
		return slices.DeleteFunc(handlers.AllowedPrefixes(p), func(a netip.Prefix) bool { return n == nil || !a.Contains(n.GatewayIP) })
	}, netip.Prefix.Compare).Of)

func standIn(db state.View, n *model.Network, give handlers.Give) {
	if !HasStandIn(db, n.ID) || handlers.TunnelOf(db, n.ID).Problem != nil {
		return
	}
	segment := handlers.TunnelSegment(handlers.TunnelOf(db, n.ID).Segment)
	responder := handlers.InSegment(segment, handlers.ARPResponder{IP: n.GatewayIP, MAC: model.ResponderMAC}.Rule())
	rules := []flow.Rule{
		// A port with this MAC must not get what the others send to their gateway.
		{Table: flow.TableServices, Priority: flow.PriorityFallback, Match: flow.Match{Registers: segment.Exactly(), EthDst: model.ResponderMAC}},
	}
	if len(gatewayGrants.Of(db, n.ID)) == 0 {
		rules = append(rules, responder)
	} else {
		rules = append(rules, yielding(responder)...)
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

// yielding replaces the responder where a VM may or may not be the gateway. The VMs get each request too, and a
// reply of theirs overrides the switch's.
func yielding(responder flow.Rule) (rules []flow.Rule) {
	respond, _ := flow.CloneOf(responder.Actions) // they fit
	for _, to := range []model.MAC{packet.Broadcast, model.ResponderMAC} {
		r := responder
		r.Match.EthDst = to
		r.Actions = []flow.Action{respond, flow.SetMAC{Field: flow.FieldEthDst, MAC: packet.Broadcast}}
		r.Goto = flow.TableEgress
		rules = append(rules, r)
	}
	// Linux ignores a second reply for a second, unless it is gratuitous. So the guest gets it in that form too.
	return append(rules, flow.Rule{
		Table: flow.TableServices, Priority: flow.PriorityException,
		Match: flow.Match{Registers: responder.Match.Registers, EthType: flow.EthTypeARP, ARPOp: flow.ARPReply, ARPSPA: responder.Match.ARPTPA},
		Actions: []flow.Action{
			flow.Clone{flow.Resubmit{Table: flow.TableEgress}},
			flow.Move{From: flow.FieldARPSHA, To: flow.FieldARPTHA},
			flow.Move{From: flow.FieldARPSPA, To: flow.FieldARPTPA},
		},
		Goto: flow.TableEgress,
	})
}
