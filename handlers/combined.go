package handlers

import (
	"hash/fnv"
	"net/netip"

	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A combined node's br-tun serves both roles. So a tunnel's source address no longer says whether a packet has
// passed a gateway, which the worker of a load balancer's member must know. Such a gateway therefore replaces the
// router's MAC with a marker, and the receiving br-tun restores it.

// HasCombinedNodes reports whether any node of the cluster is both a worker and a gateway.
func HasCombinedNodes(db state.View) bool { return hasCombinedNodes.Of(db, struct{}{}) }

var hasCombinedNodes = state.NewFact(func(db state.View, _ struct{}) bool {
	for n := range db.Gateways() {
		if n.IsCombined() {
			return true
		}
	}
	return false
})

// GatewayMarker returns the source MAC of what a router on a combined node sends into tunnels. It is a unicast
// MAC, so that the VM accepts the packet even if its worker does not restore the router's.
func GatewayMarker(router model.MAC) model.MAC {
	h := fnv.New32a()
	h.Write(router[:])
	marker := model.MAC(h.Sum([]byte{0xfe, 0x6b}))
	if marker == router {
		marker[1]++
	}
	return marker
}

// MarkerRules are the rules of a worker's br-tun for the marker of a router in one of its tunnel networks. They
// drop a local VM's frame that has it, so only a gateway can send it.
func MarkerRules(router model.MAC, segment Segment) []flow.Rule {
	const priority = flow.PriorityException + 100
	marked := flow.Match{Registers: segment.Exactly(), EthSrc: GatewayMarker(router)}
	return []flow.Rule{
		{Table: flow.TableForward, Priority: priority, Match: marked},
		{
			Table: flow.TableArrival, Priority: priority, Match: marked,
			Actions: []flow.Action{act.SetEthSrc(router), reg.Arrival.Is(MarkGateway).Load(), act.Resubmit(flow.TableArrival)},
		},
	}
}

// fromCombinedNode adapts a TunnelRule of a combined node to one router, and to a VM on that node.
func (d Delivery) fromCombinedNode(r flow.Rule, places []Place) flow.Rule {
	r.Match.EthSrc = d.mac
	remote := r.Actions != nil
	if remote {
		r.Actions = append([]flow.Action{flow.SetMAC{Field: flow.FieldEthSrc, MAC: GatewayMarker(d.mac)}}, r.Actions...)
	}
	for _, x := range places {
		if x.Worker != d.gateway.Hostname {
			continue
		}
		if remote { // the VM is migrating
			r.Actions = append(r.Actions, flow.SetMAC{Field: flow.FieldEthSrc, MAC: d.mac})
		}
		r.Actions = append(r.Actions, TunnelSegment(d.tunnel.Segment).Load(), flow.Resubmit{Table: flow.TableArrival})
		break
	}
	return r
}

// EchoRules answer pings of a gateway address on the router's gateway.
//
// The kernel datapath cannot change an ICMP type, so ovs-vswitchd executes these actions one by one. A conntrack lookup
// among them has no effect, and the packet keeps the state of the one before. On a combined node both would be those of
// the VM's groups, so the packet recirculates in the empty zone before and after.
func (s Site) EchoRules(ip netip.Addr) []flow.Rule {
	responder := EchoResponder(s.Integration, s.MAC, ip)
	if !s.Combined {
		return []flow.Rule{responder}
	}
	recirculate := flow.CT{Zone: flow.ZoneEmpty, Table: flow.TableGwTracked}
	respond := append(act.EchoReply(s.MAC, ip), recirculate)
	request := responder.Match
	reply := rule.Draft{}.Family(model.FamilyOf(ip)).EchoReply().Match()
	return On(s.Integration,
		flow.Rule{Table: flow.TableGwEntry, Priority: flow.PriorityICMP, Match: request, Actions: []flow.Action{recirculate}},
		flow.Rule{Table: flow.TableGwTracked, Priority: flow.PriorityICMP, Match: request, Actions: respond},
		flow.Rule{Table: flow.TableGwTracked, Priority: flow.PriorityICMP, Match: reply, Actions: []flow.Action{act.Output(flow.InPort)}},
	)
}

// AsController returns the actions of a packet-out on br-gw, which enters by flow.Local and is the controller's only for the
// rules. Open vSwitch drops a packet from the controller that crosses a patch port and then recirculates, as one to a local VM does.
func AsController(actions []flow.Action) []flow.Action {
	return append([]flow.Action{flow.Load{Field: flow.FieldInPort, Value: uint64(flow.Controller.Number & 0xffff)}}, actions...)
}
