package snat

import (
	"kvnet/handlers"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A gateway that takes a router over knows none of its connections. Where a VM speaks first,
// Snat-U makes the entry again. Where the far side does, the asker (package asker) asks the VMs
// whose connection it is: the answer of the right one makes the entry. All others answer with a
// reset, which must not reach the far side.

// unknown makes the rules for connections that the gateway doesn't know.
func (s shared) unknown(db state.View, internal []string) []flow.Rule {
	// Snat-R: a reset of a VM goes out only if conntrack knows its connection.
	rules := s.fromVMs(db, internal, flow.PriorityReset,
		flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoTCP, TCPFlags: flow.Masked16{Value: flow.TCPRst, Mask: flow.TCPRst}},
		flow.CT{Zone: s.Zone, Table: flow.TableGwSNATPort, NAT: flow.NAT{Kind: flow.NATKnown}})

	return append(rules,
		flow.Rule{
			Switch: s.Integration, Table: flow.TableGwTracked, Priority: flow.PriorityStatefulSNAT,
			Match:   flow.Match{EthType: flow.EthTypeIPv4, EthDst: s.MAC, CTState: all(flow.CTTrk | flow.CTSNAT)},
			Actions: s.leave(),
		},
		// Snat-Q: what comes in the middle of an unknown connection. That is also what anybody
		// outside can send, so it passes a meter.
		flow.Rule{
			Switch: s.Integration, Table: flow.TableGwDrop, Priority: flow.PriorityUnknownConnection,
			Match: flow.Match{
				EthType: flow.EthTypeIPv4, EthSrc: s.MAC, IPProto: flow.ProtoTCP, IPDst: flow.Host(s.SNATIP),
				TCPFlags: flow.Masked16{Mask: flow.TCPSyn | flow.TCPRst}, CTState: all(flow.CTTrk | flow.CTNew),
			},
			Goto: flow.TableGwMetered,
		},
		flow.Rule{
			Switch: s.Integration, Table: flow.TableGwMetered, Priority: flow.PriorityUnknownConnection,
			Match:   flow.Match{EthType: flow.EthTypeIPv4, EthSrc: s.MAC, IPDst: flow.Host(s.SNATIP)},
			Actions: []flow.Action{s.meter(), handlers.HeadersToController},
		},
		// Snat-O: by this the asker sees what conntrack makes of a packet, and so who has answered.
		flow.Rule{
			Switch: s.Integration, Table: flow.TableGwTracked, Priority: flow.PriorityUnknownConnection,
			Match:   flow.Match{InPort: flow.Controller, EthType: flow.EthTypeIPv4, EthSrc: s.MAC},
			Actions: []flow.Action{handlers.HeadersToController},
		},
	)
}

// meter bounds what the leader gets for a router.
func (s shared) meter() flow.Meter { return flow.Meter{ID: flow.MeterIDMin + uint32(s.Zone)} }

// all matches packets with all these bits of ct_state.
func all(bits uint32) flow.Masked32 { return flow.Masked32{Value: bits, Mask: bits} }
