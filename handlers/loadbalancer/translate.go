package loadbalancer

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// The member's worker translates what a client's worker sends it. Any packet creates the NAT entry, so a
// connection continues on a migration target.
//
// The entry's key does not include the member. One that has not seen its connection end, because an end has
// migrated, may therefore lead a later connection from the same port to another member than was chosen. So the
// result is checked, which costs a recirculation. TCP needs that only for the SYN.

// Priorities in flow.TableArrival, above those of arrivals.
const (
	priorityLookUp = flow.PrioritySpecific + 10 + iota
	priorityEstablished
	priorityEstablishedTarget
	priorityReply
	priorityTranslatedReply
)

// Priorities in flow.TableBalanceNAT.
const (
	priorityKnown = flow.PrioritySpecific + 1 + iota
	priorityStaleSYN
	priorityCheckedSYN
	priorityNew
	priorityNewTarget
	priorityError
)

var translatedDestination = flow.Masked32{Value: flow.CTTrk | flow.CTDNAT, Mask: flow.CTTrk | flow.CTDNAT | flow.CTInv}

// memberStages are the rules of a member's worker that all load balancers of a router share.
func (w worker) memberStages() []flow.Rule {
	var rules []flow.Rule
	for _, r := range w.restoring(flow.Match{CTMark: marked(handlers.MarkBalanced), EthDst: w.mac}, w.zones.nat) {
		r.Actions = append(r.Actions, handlers.Load(handlers.RegTranslated, 1))
		rules = append(rules, then(r, flow.TableRoute))
	}
	record := w.rule(flow.TableBalanceRecord, flow.PrioritySpecific, flow.Match{EthSrc: w.mac},
		handlers.Load(handlers.RegDirect, handlers.MarkBalanced), w.recordArrival())
	return append(rules, then(record, flow.TableOutput), w.evictSYN())
}

// restoring returns the rules that undo the NAT of some zones for the replies that match m.
func (w worker) restoring(m flow.Match, zones ...uint16) []flow.Rule {
	// The client's reset of a second copy (unknown.go) can spoil the TCP window in the arrival zone. The userspace
	// datapath then finds replies invalid there, but still has their mark, and the NAT zone has not seen the reset.
	m.CTState = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk}
	if slices.Contains(zones, w.zones.arrival) {
		m.CTState.Mask |= flow.CTInv
	}
	other := w.rule(flow.TableRouteTracked, flow.PrioritySpecific, m)
	m.IPProto = flow.ProtoICMP
	icmp := w.rule(flow.TableRouteTracked, flow.PrioritySpecific+1, m)
	for _, zone := range zones {
		restore := flow.CT{Zone: zone, NAT: flow.NAT{Kind: flow.NATKnown}}
		other.Actions = append(other.Actions, restore)
		restore.Commit = true // Linux translates an error only then
		icmp.Actions = append(icmp.Actions, restore)
	}
	return []flow.Rule{other, icmp}
}

// evictSYN deletes a stale NAT entry and drops the SYN; the client's next one gets through. Conntrack deletes an
// entry when a reply is committed by force, so the translated packet is turned into one.
func (w worker) evictSYN() flow.Rule {
	const portBits, srcPort, dstPort = 16, flow.FieldTCPSrc, flow.FieldTCPDst
	address := memberRegister
	if w.family == model.IPv6 {
		address = flow.FieldAddress
	}
	return w.rule(flow.TableBalanceNAT, priorityStaleSYN, flow.Match{CTState: translatedDestination, EthSrc: w.mac, IPProto: flow.ProtoTCP},
		flow.Move{From: flow.FieldIPSrc, To: address},
		flow.Move{From: flow.FieldIPDst, To: flow.FieldIPSrc},
		flow.Move{From: address, To: flow.FieldIPDst},
		flow.Move{From: srcPort, To: memberRegister, Bits: portBits},
		flow.Move{From: dstPort, To: srcPort},
		flow.Move{From: memberRegister, To: dstPort, Bits: portBits},
		flow.ClearCT{}, // or conntrack takes the packet for the translated request that it was
		flow.CT{Commit: true, Force: true, Zone: w.zones.nat})
}

// translation are the rules of a member's worker for the packets that clients' workers send to it.
func (w worker) translation(db state.View, p *model.Port) (rules []flow.Rule) {
	deliver := func(table uint8, priority uint16, m flow.Match, nat ...flow.Action) {
		toMember := []flow.Action{flow.SetMAC{Field: flow.FieldEthDst, MAC: handlers.LinkAddress(db, p)}, flow.Resubmit{Table: flow.TableBalanceRecord}}
		rules = append(rules, w.rule(table, priority, m, slices.Concat(nat, toMember)...))
	}
	toPort := func(port uint16) flow.Action {
		return flow.CT{Commit: true, Zone: w.zones.nat, NAT: flow.NAT{Kind: flow.NATDestination, IPMin: p.IP, IPMax: p.IP, PortMin: port, PortMax: port}}
	}
	request := flow.Match{Registers: w.segment.Exactly(), EthSrc: w.mac, EthDst: memberMAC(db, p), IPDst: flow.Host(w.vip)}
	rules = append(rules, w.rule(flow.TableArrival, priorityLookUp, request, flow.CT{Zone: w.zones.nat, Table: flow.TableFlowService, NAT: flow.NAT{Kind: flow.NATKnown}}))

	later, unknown, related := request, request, request
	later.IPProto, later.TCPFlags, later.Fragment = flow.ProtoTCP, flow.Masked16{Mask: flow.TCPSyn}, flow.FragmentNo
	unknown.CTState, related.CTState = unknownConnection, relatedError
	deliver(flow.TableArrival, priorityEstablished, later, toPort(0))
	deliver(flow.TableBalanceNAT, priorityNew, unknown, toPort(0))
	deliver(flow.TableBalanceNAT, priorityError, related, flow.CT{Commit: true, Zone: w.zones.nat, NAT: flow.NAT{Kind: flow.NATKnown}})
	served, _ := w.atVIP(db)
	for _, x := range served {
		if x.target == 0 || w.allPorts { // the entries of a former member's connections have their port
			continue
		}
		if later.TPDst = x.ports; x.protocol == flow.ProtoTCP {
			deliver(flow.TableArrival, priorityEstablishedTarget, later, toPort(x.target))
		}
		m := unknown // fragments show no ports, but their connection does
		m.Connection, m.IPProto, m.TPDst = true, x.protocol, x.ports
		deliver(flow.TableBalanceNAT, priorityNewTarget, m, toPort(x.target))
	}

	// A flow keeps this member even if the client's new worker has chosen another one here. TCP cannot, because
	// its later packets are not checked.
	known := flow.Match{Registers: request.Registers, EthSrc: w.mac, IPDst: flow.Host(p.IP)}
	deliver(flow.TableBalanceNAT, priorityKnown, known)
	known.EthDst, known.IPProto = request.EthDst, flow.ProtoTCP
	deliver(flow.TableBalanceNAT, priorityCheckedSYN, known)
	return rules
}
