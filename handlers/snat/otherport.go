package snat

import (
	"cmp"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Two VMs may have the same source port to the same port of a server. SNAT gives the second
// connection another port, which the next gateway can't know. So the gateway tells the leader
// about the beginning and the end of each such connection, and the next gateway gets a rule for
// those that it doesn't know.

// withMark returns actions that commit a connection as ct does, with a mark.
func withMark(ct flow.CT, mark uint32) []flow.Action {
	ct.MarkFrom = handlers.Field(handlers.RegSNATMark)
	return []flow.Action{handlers.Load(handlers.RegSNATMark, mark), ct}
}

// opening matches the packet that opens a TCP connection.
var opening = handlers.TCPOpening

// portChecks are the rules that find the connections whose port SNAT has remapped. They read no port of any
// other connection, because the datapath would then need a megaflow for each.
//
// A copy of the translated SYN gets the VM's address back. Conntrack finds that tuple only if the port was
// kept. The copy must be new, because a later state belongs to another connection of the VM.
func (s shared) portChecks() []flow.Rule {
	rule := func(table uint8, priority uint16, m flow.Match, next uint8, actions ...flow.Action) flow.Rule {
		m.EthType, m.EthDst, m.IPProto = flow.EthTypeIPv4, s.MAC, cmp.Or(m.IPProto, flow.ProtoTCP)
		return flow.Rule{Switch: s.Integration, Table: table, Priority: priority, Match: m, Actions: actions, Goto: next}
	}
	mark := func(m uint32) flow.Masked32 { return flow.Masked32{Value: m, Mask: 1<<32 - 1} }
	// A connection that a helper expected has the tuple of its control connection, and is not checked.
	translated := flow.Masked32{Value: flow.CTTrk | flow.CTSNAT, Mask: flow.CTTrk | flow.CTSNAT | flow.CTInv | flow.CTRel}
	valid := func(state uint32) flow.Masked32 {
		return flow.Masked32{Value: flow.CTTrk | state, Mask: flow.CTTrk | flow.CTInv | state}
	}
	leave := flow.Resubmit{Table: flow.TableGwTracked}
	lookup := flow.Clone{
		flow.Move{From: flow.FieldCTIPSrc, To: flow.FieldIPSrc},
		flow.CT{Zone: flow.ZoneEmpty}, // or conntrack would take the copy for the translated packet
		flow.CT{Zone: s.Zone, Table: flow.TableGwOtherPort},
	}
	return []flow.Rule{
		rule(flow.TableGwSNATPort, flow.PriorityException, flow.Match{CTState: translated, TCPFlags: opening}, 0, lookup, leave),
		rule(flow.TableGwSNATPort, flow.PrioritySpecific, flow.Match{CTState: valid(0), CTMark: mark(handlers.MarkPortKept)}, 0, leave),
		// The copy leaves first, because a meter that drops a packet ends all later actions.
		rule(flow.TableGwSNATPort, flow.PriorityGeneral, flow.Match{CTState: translated}, flow.TableGwMetered, flow.Clone{leave}),

		// If the connection has just been reset, the commit creates it again, so it must translate.
		rule(flow.TableGwOtherPort, flow.PrioritySpecific, flow.Match{CTState: valid(flow.CTNew), CTMark: mark(handlers.MarkUnchecked)}, 0,
			withMark(s.translate(), handlers.MarkPortKept)...),
		rule(flow.TableGwOtherPort, flow.PriorityGeneral, flow.Match{}, flow.TableGwMetered),

		// The copy has lost the VM's port, so it is reported without that. The leader then looks the
		// connection up with an ICMP error, which changes no TCP state.
		rule(flow.TableGwMetered, flow.PriorityBeginningEnd, flow.Match{TCPFlags: opening}, 0,
			s.meter(), flow.SetMAC{Field: flow.FieldEthSrc}, handlers.HeadersToController),
		rule(flow.TableGwOtherPort, flow.PrioritySpecific, flow.Match{InPort: flow.Controller, IPProto: flow.ProtoICMP, CTState: valid(flow.CTRel)}, 0, reportOrigin...),
	}
}

// reportOrigin sends the leader a packet with the address and port that opened its connection in the address register.
var reportOrigin = []flow.Action{
	flow.Move{From: flow.FieldCTIPSrc, To: flow.FieldReg11},
	flow.Move{From: flow.FieldCTTPSrc, To: flow.FieldReg10, Bits: 16},
	flow.SetMAC{Field: flow.FieldEthSrc},
	handlers.HeadersToController,
}

// otherPorts makes the rules for connections to which SNAT has given another port than the VM's.
func (s shared) otherPorts(db state.View, internal []string) []flow.Rule {
	tcp := flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoTCP}

	// Snat-B: what begins or ends a connection goes to the port checks. Resets take the same way after Snat-R.
	translate := s.translate()
	translate.Table = flow.TableGwSNATPort
	beginning, end := tcp, tcp
	beginning.TCPFlags = opening
	end.TCPFlags = flow.Masked16{Value: flow.TCPFin, Mask: flow.TCPFin | flow.TCPSyn}
	rules := s.fromVMs(db, internal, flow.PriorityBeginningEnd, beginning, withMark(translate, handlers.MarkUnchecked)...)
	rules = append(rules, s.fromVMs(db, internal, flow.PriorityBeginningEnd, end, translate)...)
	if len(rules) > 0 {
		rules = append(rules, s.portChecks()...)
	}

	// Snat-N: the leader gets the end of a connection as it leaves.
	changed := tcp
	changed.EthDst, changed.CTState = s.MAC, flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv | flow.CTRel}
	rules = append(rules, flow.Rule{
		Switch: s.Integration, Table: flow.TableGwMetered, Priority: flow.PriorityStatefulSNAT, Match: changed,
		Actions: append([]flow.Action{s.meter()}, reportOrigin...),
	})

	// Snat-K: a copy of the packet makes the connection known with the port that it had, and is
	// dropped. The packet itself goes on as any other of a known connection. A new connection gets
	// whatever port is free. The rule comes before those of balancers (Lb-U), which take all that a
	// member sends.
	for _, p := range earlierPorts.Of(db, s.Router) {
		known := tcp
		known.EthDst, known.TCPFlags = s.MAC, flow.Masked16{Mask: flow.TCPSyn}
		known.IPSrc, known.TPSrc = flow.Host(p.VM.Addr()), flow.ExactPort(p.VM.Port())
		known.IPDst, known.TPDst = flow.Host(p.Far.Addr()), flow.ExactPort(p.Far.Port())
		as := s.translate()
		as.NAT.PortMin, as.NAT.PortMax = p.Port, p.Port
		rules = append(rules, flow.Rule{
			Switch: s.Integration, Table: flow.TableGwMembers, Priority: flow.PriorityLBAnswer, Match: known,
			Actions: []flow.Action{flow.Clone{as}}, Goto: flow.TableGwEntry,
		})
	}
	return rules
}

// earlierPorts are the connections of a router with another port than the VM's that began on an
// earlier gateway.
var earlierPorts = state.NewFact(func(db state.View, router string) (out []model.OtherPort) {
	if st := db.RouterStatus(router); st != nil {
		for _, p := range st.OtherPorts {
			if p.Moves != st.Moves {
				out = append(out, p)
			}
		}
	}
	return out
})
