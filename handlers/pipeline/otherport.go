package pipeline

import "kvnet/southbound/flow"

// comparedBits is how many bits of two ports are compared. One change in 256 goes unnoticed. With all
// 16 bits the datapath would need an entry for each new connection.
const comparedBits = 8

// otherPortRules are Flow-GW-7 to Flow-GW-9. Packets that begin or end a connection by SNAT come here
// after their translation. They all go on in TableGwTracked. If SNAT has given the connection another
// port than the VM's, the packet goes to TableGwMetered as well, where the leader is told.
func otherPortRules() []flow.Rule {
	leave := flow.Resubmit{Table: flow.TableGwTracked}
	rules := []flow.Rule{
		{
			Table: flow.TableGwSNATPort, Priority: flow.PriorityStatefulSNAT,
			Match:   flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoTCP, CTState: flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv}},
			Actions: []flow.Action{flow.Move{From: flow.FieldCTTPSrc, To: flow.FieldReg7, Bits: comparedBits}},
			Goto:    flow.TableGwOtherPort,
		},
		{Table: flow.TableGwOtherPort, Actions: []flow.Action{leave}},
	}
	for bit := range comparedBits {
		mask := uint16(1) << bit
		for _, now := range []uint16{0, mask} {
			rules = append(rules, flow.Rule{
				Table: flow.TableGwOtherPort, Priority: flow.PriorityStatefulSNAT,
				Match: flow.Match{
					EthType: flow.EthTypeIPv4, IPProto: flow.ProtoTCP, TPSrc: flow.PortMask{Value: now, Mask: mask},
					Registers: flow.Registers{}.And(7, uint32(mask^now), uint32(mask)),
				},
				// The copy leaves first: a meter that refuses a packet ends what follows.
				Actions: []flow.Action{flow.Clone{leave}}, Goto: flow.TableGwMetered,
			})
		}
	}
	return rules
}
