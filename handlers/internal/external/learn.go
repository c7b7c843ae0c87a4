package external

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/icmp"
	"kvnet/southbound/flow"
)

// The switch learns the MAC of each host twice, with these timeouts in seconds since the host last confirmed it.
const (
	// After reachableTimeout, packets for the host also cause an ARP request.
	reachableTimeout = 30
	// After staleTimeout they go to the upstream router.
	staleTimeout = 300
)

// staleKey selects the entries with staleTimeout.
func (l link) staleKey() flow.Action {
	return handlers.Load(handlers.RegExternal, icmp.StaleKey(l.key))
}

// learning returns the rules that learn IPv4 neighbours. As in RFC 826, ARP teaches its sender if that is known or the
// packet is for this gateway. The source MAC of an IP packet may be one on which its sender does not receive, so it is
// only the last resort: for hosts without ARP, and while nobody resolves.
func (l link) learning(prefix netip.Prefix) []flow.Rule {
	network := handlers.Load(handlers.RegExternal, l.key)
	arrival := func(m flow.Match, learn flow.Clone) flow.Rule {
		return flow.Rule{Table: flow.TableClassify, Priority: flow.PriorityFallback + 1, Match: m, Actions: []flow.Action{learn, network}, Goto: flow.TableGwTTL}
	}
	ip := l.fromUplink(flow.EthTypeIPv4)
	ip.IPSrc = prefix
	arp := l.fromUplink(flow.EthTypeARP)
	arp.ARPSPA = prefix
	sender := flow.Move{From: flow.FieldARPSPA, To: handlers.Field(handlers.RegNeighbourKey)}
	decide := flow.Resubmit{Table: flow.TableGwLearn}

	reachable := flow.LearnNeighbour{Table: flow.TableGwLearned, HardTimeout: reachableTimeout, Cookie: 1<<32 | uint64(l.key), FromARP: true, SenderMAC: true}
	stale := flow.LearnNeighbour{Table: flow.TableGwLearned, HardTimeout: staleTimeout, Cookie: 2<<32 | uint64(l.key), FromARP: true, SenderMAC: true}
	lastResort := flow.LearnNeighbour{Table: flow.TableGwLearned, HardTimeout: staleTimeout, Cookie: 5<<32 | uint64(l.key), Weak: true}
	unicast := flow.Match{EthType: flow.EthTypeIPv4, Registers: flow.Register(handlers.RegMulticast, 0)}
	known := flow.Match{EthType: flow.EthTypeARP, Registers: flow.Register(handlers.RegResolved, 1)}
	return []flow.Rule{
		arrival(ip, flow.Clone{l.staleKey(), handlers.LoadMulticast, decide}),
		arrival(arp, flow.Clone{l.staleKey(), sender, flow.Resubmit{Table: flow.TableGwLearned}, decide}),
		l.learnRule(flow.PriorityGeneral, unicast, lastResort),
		l.learnRule(flow.PriorityException, known, stale, network, reachable),
		l.learnRule(flow.PriorityGeneral, flow.Match{EthType: flow.EthTypeARP, EthDst: l.ExternalMAC, ARPOp: flow.ARPReply}, asIfKnown...),
	}
}

var asIfKnown = []flow.Action{handlers.Load(handlers.RegResolved, 1), flow.Resubmit{Table: flow.TableGwLearn}}

// learnFromRequests learns the hosts that ask for an external address of the router.
func (l link) learnFromRequests(ip netip.Addr) []flow.Rule {
	if !ip.Is4() {
		return nil
	}
	return []flow.Rule{l.learnRule(flow.PrioritySpecific, flow.Match{EthType: flow.EthTypeARP, ARPTPA: flow.Host(ip)}, asIfKnown...)}
}

func (l link) learnRule(priority uint16, m flow.Match, actions ...flow.Action) flow.Rule {
	m.Registers = m.Registers.And(handlers.RegExternal, icmp.StaleKey(l.key), allBits)
	return flow.Rule{Switch: l.Integration, Table: flow.TableGwLearn, Priority: priority, Match: m, Actions: actions}
}
