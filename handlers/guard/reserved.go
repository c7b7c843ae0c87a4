package guard

import (
	"cmp"
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A VM that routes may be allowed a whole prefix. It still must not claim by ARP an address there that
// belongs to the router, a balancer or another port: its neighbours would believe it.

// network reserves the addresses of a network's router and balancers.
func network(db state.View, n *model.Network, give handlers.Give) {
	if !db.Policy().Guarded() {
		return
	}
	gateway := handlers.GatewayAddress(db, n.ID)
	set := flow.Set{Rules: reserve(db, n.ID, gateway)}
	for _, vip := range handlers.VIPsOf(db, n.ID) {
		if vip != gateway {
			set.Rules = append(set.Rules, reserve(db, n.ID, vip)...)
		}
	}
	give(handlers.OwnerOf(name, "network", n.ID), set, nil)
}

// reserve drops ARP from an address of a network, unless it is the sender's own.
func reserve(db state.View, network string, ip netip.Addr) (rules []flow.Rule) {
	if !ip.Is4() {
		return nil
	}
	for _, c := range claimants.Of(db, network) {
		rules = append(rules, flow.Rule{
			Switch: c.bridge, Table: flow.TableClaims, Priority: flow.PriorityException,
			Match: flow.Match{Registers: c.segment.Exactly(), EthType: flow.EthTypeARP, ARPSPA: flow.Host(ip)},
		})
	}
	return rules
}

type claimant struct {
	bridge  model.DPID
	segment handlers.Segment
}

// claimants are the bridges on which a port of a network may send ARP from other addresses than its own.
var claimants = state.NewFact(state.NewUnion(state.WithOtherAddresses,
	func(db state.View, _ string, p *model.Port) (out []claimant) {
		attachments, _ := handlers.Attachments(db, p)
		for _, a := range attachments {
			out = append(out, claimant{a.DPID, a.Segment})
		}
		return out
	},
	func(a, b claimant) int { return cmp.Compare(a.bridge, b.bridge) }, // a network has one segment on a bridge
).Of)
