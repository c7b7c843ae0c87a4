package external

import (
	"hash/crc32"
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The routers of a network with blocked destinations send what leaves through flow.TableGwBlocked. They share its rules.

// blockLists has the number of a network's rules in that table, or 0 if it blocks nothing.
var blockLists = state.NewFact(func(db state.View, network string) uint32 {
	if !db.Network(network).Blocks() {
		return 0
	}
	return listNumber(network)
})

func listNumber(network string) uint32 { return max(crc32.ChecksumIEEE([]byte(network)), 1) }

var nodeAddresses = state.NewFact(func(db state.View, _ struct{}) (out []netip.Addr) {
	for n := range db.Nodes() {
		out = append(out, n.ManagementIP.Unmap(), n.DataIP.Unmap())
	}
	return out
})

// blocked computes the rules of a network on the gateways of its routers.
//
// An external network that blocks nothing has an empty list. A failover does not wait for the edit that adds the first
// prefix or removes the last, so it may publish a router that uses the list without the list's new rules.
func blocked(db state.View, n *model.Network, out *rule.Output) {
	blocks := blockLists.Of(db, n.ID) != 0
	if !blocks && len(keysOf.Of(db, n.ID)) == 0 {
		return
	}
	n = db.In(model.IPv4).Network(n.ID) // as it is stored, with both families
	family := db.Family()
	set := out.Owner(db, name, "network", n.ID)
	list := gatewaysByNetwork.On(set, n.ID).If(reg.BlockList.Is(listNumber(n.ID))).IP()
	list.In(flow.TableGwBlocked, flow.PriorityFallback).Goto(flow.TableGwNextHop)
	var nodes []netip.Addr
	if n.IsNodeEgress() {
		nodes = nodeAddresses.Of(db, struct{}{})
		if family.Has(n.GatewayIP) {
			// The host may connect to load balancers. Its firewall admits only the responses.
			list.In(flow.TableGwBlocked, flow.PrioritySpecific+1).ToIP(n.GatewayIP).Flags(flow.TCPAck, 0).Goto(flow.TableGwNextHop)
		}
	}
	for _, prefix := range n.Blocked(nodes) {
		if family.Has(prefix.Addr()) {
			list.In(flow.TableGwBlocked, flow.PriorityGeneral).To(handlers.MatchPrefix(prefix)).Goto(flow.TableDrops)
		}
	}
	for _, server := range n.DNSes {
		if blocks && family.Has(server) {
			query := list.In(flow.TableGwBlocked, flow.PrioritySpecific).ToIP(server).ToPorts(flow.ExactPort(53))
			query.UDP().Goto(flow.TableGwNextHop)
			query.TCP().Goto(flow.TableGwNextHop)
		}
	}
}

// checkDestination finishes a rule of flow.TableGwLeave. Its packets pass the list of blocked destinations, if there is one.
func (l link) checkDestination(d rule.Draft) {
	if l.blockList == 0 {
		d.Goto(flow.TableGwNextHop)
	} else {
		d.After(reg.BlockList.Is(l.blockList).Load()).Goto(flow.TableGwBlocked)
	}
}

// blocking sends a router's packets to the check, and counts those that fail it.
func (w *writer) blocking() {
	if w.blockList != 0 {
		w.checkDestination(w.outgoing.In(flow.TableGwLeave, flow.PriorityGeneral))
		w.outgoing.In(flow.TableDrops, 0).Drop()
	}
}

// unblocked exempts one of the router's own addresses on some gateways. It is no host of the external network.
func (w *writer) unblocked(gateways rule.Draft, ip netip.Addr) {
	if w.blockList != 0 && !ip.Is6() { // those for IPv6 go to the upstream router and back
		gateways.In(flow.TableGwBlocked, flow.PriorityException).About(w.MAC).ToIP(ip).Goto(flow.TableGwNextHop)
	}
}
