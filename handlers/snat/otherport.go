package snat

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Two VMs may have the same source port to the same port of a server. SNAT gives the second
// connection another port, which the next gateway can't know. So the gateway tells the leader
// about the beginning and the end of each such connection, and the next gateway gets a rule for
// those that it doesn't know.

// otherPorts makes the rules for connections to which SNAT has given another port than the VM's.
func (s shared) otherPorts(db state.View, internal []string) []flow.Rule {
	tcp := flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoTCP}

	// Snat-B: the tables of the node's base rules compare the ports of what begins or ends a
	// connection. Resets take the same way after Snat-R.
	translate := s.translate()
	translate.Table = flow.TableGwSNATPort
	beginning, end := tcp, tcp
	beginning.TCPFlags = flow.Masked16{Value: flow.TCPSyn, Mask: flow.TCPSyn | flow.TCPAck}
	end.TCPFlags = flow.Masked16{Value: flow.TCPFin, Mask: flow.TCPFin}
	rules := s.fromVMs(db, internal, flow.PriorityBeginningEnd, beginning, translate)
	rules = append(rules, s.fromVMs(db, internal, flow.PriorityBeginningEnd, end, translate)...)

	// Snat-N: the leader gets the packet as it leaves, with the address and the port of the VM
	// in the place of its source MAC. A connection that a helper expected shows the port of its control
	// connection, which would always pass for another one.
	changed := tcp
	changed.EthDst, changed.CTState = s.MAC, flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv | flow.CTRel}
	rules = append(rules, flow.Rule{
		Switch: s.Integration, Table: flow.TableGwMetered, Priority: flow.PriorityStatefulSNAT, Match: changed,
		Actions: []flow.Action{
			s.meter(),
			flow.Move{From: flow.FieldCTIPSrc, To: flow.FieldEthSrc, Bits: 32, ToBit: 16},
			flow.Move{From: flow.FieldCTTPSrc, To: flow.FieldEthSrc, Bits: 16},
			handlers.HeadersToController,
		},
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
