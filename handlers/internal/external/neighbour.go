package external

import (
	"fmt"
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

// neighbours6 is neighbours for IPv6. There is no SNAT whose rules would answer for the router's address, and no
// stored MAC of the upstream router: the switch learns that like any other, but keeps it.
func (w *writer) neighbours6(table handlers.RoutingTable) {
	w.learning6(flow.PriorityFallback+1, table.External.Prefix, staleTimeout)
	w.learning6(flow.PriorityFallback+2, flow.Host(w.PeerIP), 0)
	w.nextHops6(table)
	fromOutside := w.Site
	fromOutside.MAC = w.ExternalMAC
	w.set.Add(w.AnswerOutside(w.SNATIP, w.ExternalMAC))
	w.set.Add(fromOutside.EchoRules(w.SNATIP)...)
	w.set.Add(w.EchoRules(w.SNATIP)...)
	w.set.Distinct()
}

// learning6 learns the MACs of some hosts from neighbour discovery, and forgets them after a timeout unless that is 0.
func (w *writer) learning6(priority uint16, hosts netip.Prefix, timeout uint16) {
	stale := flow.LearnNeighbour{Table: flow.TableGwLearned, HardTimeout: timeout, Cookie: 4<<32 | uint64(w.key), IPv6: true}
	reachable := flow.LearnNeighbour{Table: flow.TableGwLearned, HardTimeout: reachableTimeout, Cookie: 3<<32 | uint64(w.key), IPv6: true}
	learn := []flow.Action{w.stale.Load(), stale, w.network.Load(), reachable}
	onLink := w.fromUplink.In(flow.TableClassify, priority).TTL(packet.NDHopLimit)
	onLink.Discovery(flow.NeighbourSolicitation).From(hosts).
		After(act.Move(flow.FieldIPv6Src, flow.FieldAddress)).After(learn...).Goto(flow.TableGwTTL)
	onLink.Discovery(flow.NeighbourAdvertisement).Target(hosts).
		After(act.Move(flow.FieldNDTarget, flow.FieldAddress)).After(learn...).Goto(flow.TableGwTTL)
}

// nextHops6 give a packet the upstream router's MAC, and then choose its next hop.
func (w *writer) nextHops6(table handlers.RoutingTable) {
	leaving := w.limitEgress(w.outgoing).In(flow.TableGwNextHop, flow.PriorityFallback).
		After(flow.SetIP{Field: flow.FieldAddress, IP: w.PeerIP}, w.stale.Load(), act.Resubmit(flow.TableGwLearned), w.network.Load())
	solicitUpstream := &flow.Announcement{ // so that a new gateway knows the MAC before the first packet
		Scope: fmt.Sprintf("next hop of router %s", w.Router), Ports: []flow.Port{flow.NamedPort(w.Patch)},
		Frame: string(packet.Tagged(packet.ResolveFrame(w.ExternalMAC, w.SNATIP, w.PeerIP), w.ExternalTag)),
	}
	leaving.Announce(solicitUpstream).Goto(flow.TableGwNeighbour)
	leaving.Priority(flow.PrioritySpecific).To(table.External.Prefix).
		After(act.Move(flow.FieldIPv6Dst, flow.FieldAddress)).Goto(flow.TableGwNeighbour)
	for _, r := range table.Routes {
		if r.External {
			leaving.Priority(flow.PriorityGeneral).If(reg.NextHop.Is(handlers.AddressBits(r.Nexthop))).
				After(flow.SetIP{Field: flow.FieldAddress, IP: r.Nexthop}).Goto(flow.TableGwNeighbour)
		}
	}
}
