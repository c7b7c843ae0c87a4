package loadbalancer

import (
	"math/bits"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/icmp"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A UDP flow or ping that never pauses keeps its conntrack entry for ever, and no reset can end it. So after each
// lookup, rules compare the entry with what the load balancer is now: its service, target port and member. The
// leader deletes an entry that fails, and the flow's next packet is a new one. The rules list what is right, so
// nothing has to be remembered of what was.

// flowProtocols are the protocols that are checked.
var flowProtocols = []uint8{flow.ProtoUDP, flow.ProtoICMP}

// flowServices returns the services of those protocols.
func flowServices(served []service) []service {
	return slices.DeleteFunc(slices.Clone(served), func(x service) bool { return x.protocol == flow.ProtoTCP })
}

// flowState is the state of valid packets, other than ICMP errors, with some flags set and others clear.
func flowState(set, unset uint32) flow.Masked32 {
	return flow.Masked32{Value: flow.CTTrk | set, Mask: flow.CTTrk | flow.CTInv | flow.CTRel | set | unset}
}

// The kinds of packets that are checked. Fragments are not: the kernel has reassembled them by then, and in
// userspace they cannot begin a new flow.
func (l location) translatedRequests() flow.Match {
	return flow.Match{CTState: flowState(flow.CTDNAT, flow.CTRpl), EthSrc: l.mac, Fragment: flow.FragmentNo}
}

func (l location) toRouter(s flow.Masked32) flow.Match {
	return flow.Match{CTState: s, EthDst: l.mac, Fragment: flow.FragmentNo}
}

// evicting returns the rules that delete the entries of the packets that match m, after some other actions.
func (l location) evicting(table uint8, priority uint16, m flow.Match, zone uint16, first ...flow.Action) (rules []flow.Rule) {
	for _, m.IPProto = range flowProtocols {
		rules = append(rules, then(l.rule(table, priority, m, slices.Concat(first, icmp.Evict(l.mac, zone))...), flow.TableGwMetered))
	}
	return rules
}

// requestChecks are the rules that a router's load balancers share where they translate. Other packets go on in next.
func (l location) requestChecks(zone uint16, next uint8) []flow.Rule {
	rules := []flow.Rule{then(l.rule(flow.TableFlowService, 0, flow.Match{}), next)}
	for _, table := range []uint8{flow.TableFlowService, flow.TableFlowPort, flow.TableFlowMember} {
		rules = append(rules, l.evicting(table, flow.PriorityGeneral, l.translatedRequests(), zone)...)
	}
	return rules
}

// serviceChecks pass the requests that clients have sent to a service of an address, if they have its target port now.
func (l location) serviceChecks(address netip.Addr, served []service, clients []netip.Prefix) (rules []flow.Rule) {
	for _, x := range flowServices(served) {
		id, m := uint32(x.ports.Value)<<16|uint32(x.ports.Mask), l.translatedRequests()
		m.Connection, m.IPDst, m.IPProto, m.TPDst = true, flow.Host(address), x.protocol, x.ports
		narrowestFirst := flow.PrioritySpecific + uint16(bits.OnesCount16(x.ports.Mask))
		for _, m.IPSrc = range clients {
			r := l.rule(flow.TableFlowService, narrowestFirst, m, l.speaks(), handlers.Load(handlers.RegSlot, id))
			rules = append(rules, then(r, flow.TableFlowPort))
		}
		port := flow.Match{Registers: l.speaksFor().And(handlers.RegSlot, id, allBits), IPProto: x.protocol, TPDst: x.atMembers().ports}
		rules = append(rules, then(l.rule(flow.TableFlowPort, flow.PrioritySpecific, port, handlers.Load(handlers.RegSlot, 0)), flow.TableFlowMember))
	}
	return rules
}

// memberCheck passes the requests that match m on to next, if a present or former member may keep its flows.
func (l location) memberCheck(db state.View, ip netip.Addr, priority uint16, m flow.Match, next uint8) []flow.Rule {
	if len(flowServices(l.served)) == 0 || !l.keepsFlows(db, ip) {
		return nil
	}
	m.Registers = l.speaksFor()
	return []flow.Rule{then(l.rule(flow.TableFlowMember, priority, m, handlers.Load(handlers.RegBalancer, 0)), next)}
}

// keepsFlows reports whether a member gets new flows, or else is not DOWN and runs.
func (f config) keepsFlows(db state.View, ip netip.Addr) bool {
	switch {
	case !f.reaches(db, ip):
		return false
	case isMember.Of(db, memberKey{f.name, ip}) && !AwaitsCheck(db, f.name, ip):
		return !f.leavesOut(db, ip)
	}
	attachments, _ := handlers.Attachments(db, portOf(db, f.network, ip))
	return slices.ContainsFunc(attachments, func(a handlers.Attachment) bool {
		return a.Interface != "" || a.Learning || handlers.HasUnboundInterfaces(db, a.Switch)
	})
}

// markStale marks the entry that Linux creates when a stale response is committed by force.
const markStale = 1

// flowChecks are the rules that a router's load balancers share on its gateway. Responses are checked too, because
// a member's packets keep an entry whose address no request reaches any more. Force turns them into requests.
func (f front) flowChecks() []flow.Rule {
	force := []flow.Action{handlers.Load(handlers.RegMember, markStale), flow.CT{Commit: true, Force: true, Zone: f.zone, MarkFrom: memberRegister}}
	left := flow.Match{CTState: flowState(0, 0), CTMark: marked(markStale), EthSrc: f.mac} // the leader has missed it
	return slices.Concat(f.requestChecks(f.zone, flow.TableGwDrop),
		f.evicting(flow.TableFlowService, flow.PriorityException, left, f.zone, force...),
		f.evicting(flow.TableGwResponse, flow.PriorityGeneral, f.toRouter(flowState(flow.CTSNAT|flow.CTRpl, 0)), f.zone, force...),
		[]flow.Rule{then(f.rule(flow.TableGwResponse, 0, flow.Match{}), flow.TableGwEntry)})
}

// addressChecks are the gateway's checks of both directions for an address of the load balancer.
func (f front) addressChecks(address netip.Addr, served []service) []flow.Rule {
	rules := f.serviceChecks(address, served, f.clients)
	for _, x := range flowServices(served) {
		m := f.toRouter(flowState(flow.CTSNAT|flow.CTRpl, 0))
		m.Connection, m.IPDst, m.IPProto, m.TPDst = true, flow.Host(address), x.protocol, x.ports
		rules = append(rules, then(f.rule(flow.TableGwResponse, flow.PrioritySpecific, m), flow.TableGwEntry))
	}
	return rules
}

// hairpinChecks follow the translation of a client to the gateway address, which may have changed since its first packet.
func (f front) hairpinChecks() []flow.Rule {
	if len(f.returning()) == 0 {
		return nil
	}
	passed := flow.Match{Registers: flow.Register(handlers.RegPastHairpin, 1), EthSrc: f.mac}
	current, stale := passed, passed
	current.IPSrc, current.IPDst = flow.Host(f.gateIP), f.prefix
	stale.CTState, stale.Fragment = flowState(flow.CTSNAT, flow.CTRpl), flow.FragmentNo
	return append(f.evicting(flow.TableGwResponse, flow.PriorityException+1, stale, f.hairpin),
		then(f.rule(flow.TableGwResponse, flow.PriorityException+2, current), flow.TableGwDrop),
		then(f.rule(flow.TableGwResponse, flow.PriorityException, passed), flow.TableGwDrop))
}

// choiceChecks are the rules that a router's load balancers share on a client's worker, where the mark is the member.
func (w worker) choiceChecks() []flow.Rule {
	known, unknown := w.toRouter(flowState(0, 0)), flow.Match{CTMark: marked(0), EthDst: w.mac}
	return slices.Concat(
		[]flow.Rule{then(w.rule(flow.TableBalance, flow.PriorityException+1, unknown, recalled), flow.TableBalanceForward)},
		w.evicting(flow.TableBalance, flow.PrioritySpecific, known, w.zones.choice),
		w.evicting(flow.TableFlowMember, flow.PriorityGeneral+1, known, w.zones.choice))
}

// clientChecks pass the requests for a service on to the check of their member, on a client's worker.
func (w worker) clientChecks(served []service) (rules []flow.Rule) {
	for _, x := range flowServices(served) {
		m := w.toRouter(flowState(0, 0))
		m.IPDst, m.IPProto, m.TPDst = flow.Host(w.vip), x.protocol, x.ports
		for _, m.IPSrc = range w.clients {
			rules = append(rules, w.rule(flow.TableBalance, flow.PriorityException, m, w.speaks(), recalled, flow.Resubmit{Table: flow.TableFlowMember}))
		}
	}
	return rules
}

// evictions hands a worker's stale packets to the leader.
func (w worker) evictions() flow.Rule {
	m := flow.Match{Registers: flow.Register(handlers.RegRouterFlags, handlers.FlagPuntBulk), EthSrc: w.mac}
	return w.rule(flow.TableGwMetered, flow.PriorityLB+1, m, flow.Meter{ID: w.meter}, flow.Output{Port: flow.Controller, MaxLen: 0xffff})
}
