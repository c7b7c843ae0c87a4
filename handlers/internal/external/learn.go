package external

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/southbound/flow"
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
