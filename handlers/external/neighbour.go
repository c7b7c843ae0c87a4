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

// The switch learns the MAC of each host twice, with these timeouts in seconds since the host last confirmed it.
const (
	// After reachableTimeout, packets for the host also cause an ARP request.
	reachableTimeout = 30
	// After staleTimeout they go to the upstream router.
	staleTimeout = 300
)

// learning writes the rules that learn IPv4 neighbours. As in RFC 826, ARP teaches its sender if that is known or the
// packet is for this gateway. The source MAC of an IP packet may be one on which its sender does not receive, so it is
// only the last resort: for hosts without ARP, and while nobody resolves.
func (w *writer) learning(prefix netip.Prefix) {
	decide := act.Resubmit(flow.TableGwLearn)
	lookUpSender := act.Clone(w.stale.Load(), act.Move(flow.FieldARPSPA, reg.Neighbour.Field()), act.Resubmit(flow.TableGwLearned), decide)
	arrival := w.fromUplink.In(flow.TableClassify, flow.PriorityFallback+1)
	arrival.From(prefix).After(act.Clone(w.stale.Load(), handlers.LoadMulticast, decide), w.network.Load()).Goto(flow.TableGwTTL)
	arrival.ARPFrom(prefix).After(lookUpSender, w.network.Load()).Goto(flow.TableGwTTL)

	reachable := flow.LearnNeighbour{
		Table: flow.TableGwLearned, HardTimeout: reachableTimeout, Cookie: 1<<32 | uint64(w.key), FromARP: true, SenderMAC: true,
	}
	stale := flow.LearnNeighbour{
		Table: flow.TableGwLearned, HardTimeout: staleTimeout, Cookie: 2<<32 | uint64(w.key), FromARP: true, SenderMAC: true,
	}
	lastResort := flow.LearnNeighbour{Table: flow.TableGwLearned, HardTimeout: staleTimeout, Cookie: 5<<32 | uint64(w.key), Weak: true}
	learn := w.gateway.In(flow.TableGwLearn, flow.PriorityGeneral).If(w.stale)
	learn.IP().If(reg.Unicast).Do(lastResort)
	learn.ToMAC(w.ExternalMAC).ARP(flow.ARPReply).Do(asIfKnown...)
	learn.Priority(flow.PriorityException).EthType(flow.EthTypeARP).If(reg.Resolved).Do(stale, w.network.Load(), reachable)
}

var asIfKnown = []flow.Action{reg.Resolved.Load(), act.Resubmit(flow.TableGwLearn)}

// learnFromRequests learns the hosts that ask for an external address of the router.
func (w *writer) learnFromRequests(ip netip.Addr) {
	if ip.Is4() {
		w.gateway.In(flow.TableGwLearn, flow.PrioritySpecific).If(w.stale).ARPTo(ip).Do(asIfKnown...)
	}
}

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
