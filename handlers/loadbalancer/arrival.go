package loadbalancer

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/southbound/flow"
)

// A member's replies must return by the path of their connection. So its worker records in the conntrack mark how a
// connection to a served port arrives. One that it doesn't know, from before an upgrade or a migration, takes the
// gateway until the client's next packet says otherwise. TCP then takes both paths (unknown.go).

func marked(mark uint32) flow.Masked32 { return flow.Masked32{Value: mark, Mask: allBits} }

// recordArrival commits the mark in handlers.RegDirect.
func (w worker) recordArrival() flow.Action {
	return flow.CT{Commit: true, Zone: w.zones.arrival, MarkFrom: handlers.Field(handlers.RegDirect)}
}

// memberPorts are the protocols and ports at which members serve, each once.
func (f config) memberPorts() []service {
	out := make([]service, len(f.served))
	for i, x := range f.served {
		if out[i].protocol = x.protocol; !f.allPorts {
			out[i].ports = x.atMembers().ports
		}
	}
	return dedup.List(out)
}

// Priorities in flow.TableArrival. Those that are passed to trackRequests take the next one too.
const (
	priorityRouted        = flow.PrioritySpecific
	priorityUntracked     = flow.PrioritySpecific + 2
	priorityPreserved     = flow.PrioritySpecific + 3
	priorityFromGatewayIP = flow.PrioritySpecific + 5
)

// arrivals are the rules for that on the br-tun of a member's workers.
func (w worker) arrivals(ip netip.Addr) (rules []flow.Rule) {
	to := flow.Match{Registers: w.segment.Exactly(), EthSrc: w.mac, IPDst: flow.Host(ip)}
	record := flow.Rule{Actions: []flow.Action{w.recordArrival()}, Goto: flow.TableOutput}
	if w.routed {
		from := flow.Match{Registers: w.segment.Exactly(), EthDst: w.mac, IPSrc: flow.Host(ip)}
		rules = slices.Concat(w.trackRequests(priorityRouted, to, record),
			w.trackReplies(from, handlers.Load(handlers.RegDirect, handlers.MarkDirect), w.recordArrival()))

		// br-tun does not route a reply into the member's own network, such as that to a health check. The zone
		// would see one direction only, and so take no reset for that of an established connection.
		ownNetwork := flow.Match{Registers: w.segment.Exactly(), EthSrc: w.mac, IPSrc: handlers.MatchPrefix(w.prefix)}
		rules = append(rules, then(w.rule(flow.TableArrival, priorityUntracked, ownNetwork), flow.TableOutput))
	}
	if !w.preserves {
		return rules
	}
	// Then the member's bridge shows the zone those replies.
	to.IPSrc = handlers.MatchPrefix(w.prefix)
	rules = append(rules, w.trackRequests(priorityPreserved, to, record)...)
	if w.family.Has(w.gateIP) {
		// The gateway recovers a member's connection to itself with the tuple that fromItself may have given it here.
		// Linux would drop a packet whose commit clashes with that entry.
		to.IPSrc = flow.Host(w.gateIP)
		to.IPProto = flow.ProtoTCP
		to.TCPFlags = flow.Masked16{Mask: flow.TCPSyn}
		rules = append(rules, then(w.rule(flow.TableArrival, priorityFromGatewayIP, to, flow.CT{Zone: w.zones.arrival}), flow.TableOutput))
	}
	return rules
}

// withoutPorts narrows m to errors and fragments. They show no ports, and only conntrack knows their connection.
func withoutPorts(m flow.Match) []flow.Match {
	icmp, fragments := m, m
	icmp.IPProto, fragments.Fragment = flow.ProtoICMP, flow.FragmentYes
	return []flow.Match{icmp, fragments}
}

// trackRequests returns copies of record for the packets to a member that may be requests. Resets are looked up instead.
func (w worker) trackRequests(priority uint16, to flow.Match, record flow.Rule) (rules []flow.Rule) {
	matches := withoutPorts(to)
	for _, x := range w.memberPorts() {
		m := to
		if m.IPProto, m.TPDst = x.protocol, x.ports; x.protocol != flow.ProtoICMP {
			matches = append(matches, m)
		}
		if m.TCPFlags = resetting; x.protocol == flow.ProtoTCP {
			rules = append(rules, w.rule(flow.TableArrival, priority+1, m, flow.CT{Zone: w.zones.arrival, Table: flow.TableArrivalReset}))
		}
	}
	for _, m := range matches {
		rules = append(rules, then(w.rule(flow.TableArrival, priority, m, record.Actions...), record.Goto))
	}
	return rules
}

// trackReplies looks up the packets from a member that may be replies. A connection that the member opens from a
// served port is direct. Its SYN-ACK cannot record that, so its SYN gets the actions recordDirect.
func (w worker) trackReplies(from flow.Match, recordDirect ...flow.Action) (rules []flow.Rule) {
	matches := withoutPorts(from)
	for _, x := range w.memberPorts() {
		m := from
		if m.IPProto, m.TPSrc = x.protocol, x.ports; x.protocol != flow.ProtoICMP {
			matches = append(matches, m)
		}
		if m.TCPFlags = opening; x.protocol == flow.ProtoTCP {
			rules = append(rules, then(w.rule(flow.TableRouteMember, flow.PriorityException+1, m, recordDirect...), flow.TableRoute))
		}
	}
	for _, m := range matches {
		rules = append(rules, w.rule(flow.TableRouteMember, flow.PrioritySpecific, m, flow.CT{Zone: w.zones.arrival, Table: flow.TableRouteTracked}))
	}
	ping, syn := from, from
	ping.IPProto, ping.ICMPType = flow.ProtoICMP, flow.Uint8(icmpEchoRequest)
	syn.IPProto, syn.TCPFlags = flow.ProtoTCP, opening
	for _, m := range []flow.Match{ping, syn} { // what a member begins is no reply
		rules = append(rules, then(w.rule(flow.TableRouteMember, flow.PriorityException, m), flow.TableRoute))
	}
	return rules
}
