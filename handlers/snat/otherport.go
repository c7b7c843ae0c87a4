package snat

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Two VMs may have the same source port to the same port of a server. SNAT gives the second
// connection another port, which the next gateway can't know. So the gateway tells the leader
// about the beginning and the end of each such connection, and the next gateway gets a rule for
// those that it doesn't know. A UDP flow shows neither, so its datagrams are reported until the leader marks it.

// withMark returns actions that commit a connection as ct does, with a mark.
func withMark(ct flow.CT, mark uint32) []flow.Action {
	ct.MarkFrom = reg.SNATMark.Field()
	return []flow.Action{reg.SNATMark.Is(mark).Load(), ct}
}

// markingDatagram returns actions that commit a datagram as ct does. Any datagram may be the first of its flow, so they
// set only the bit of handlers.MarkUnchecked. The marks of a checked flow have another.
func markingDatagram(ct flow.CT) []flow.Action {
	ct.MarkBits = 1
	return withMark(ct, handlers.MarkUnchecked)
}

// untrack keeps conntrack from taking a changed packet for the translated one.
var untrack = flow.CT{Zone: flow.ZoneEmpty}

// portChecks find the connections whose port SNAT has remapped. They read no port of any
// other connection, because the datapath would then need a megaflow for each.
//
// A copy of the translated SYN gets the VM's address back. Conntrack finds that tuple only if the port was
// kept. The copy must be new, because a later state belongs to another connection of the VM.
func (g gateway) portChecks() {
	tcp := g.toRouter.TCP()
	valid := tcp.Tracked(0).Not(flow.CTInv)
	// A connection that a helper expected has the tuple of its control connection, and is not checked.
	translated := valid.Tracked(flow.CTSNAT).Not(flow.CTRel)
	leave := act.Resubmit(flow.TableGwTracked)

	translated.In(flow.TableGwSNATPort, flow.PriorityException).Opening().Do(g.lookUpCopy(), leave)
	valid.In(flow.TableGwSNATPort, flow.PrioritySpecific).Mark(handlers.MarkPortKept).Do(leave)
	// The copy leaves first, because a meter that drops a packet ends all later actions.
	translated.In(flow.TableGwSNATPort, flow.PriorityGeneral).After(act.Clone(leave)).Goto(flow.TableGwMetered)

	// If the connection has just been reset, the commit creates it again, so it must translate.
	valid.In(flow.TableGwOtherPort, flow.PrioritySpecific).Tracked(flow.CTNew).Mark(handlers.MarkUnchecked).
		Do(withMark(g.translate(), handlers.MarkPortKept)...)
	tcp.In(flow.TableGwOtherPort, flow.PriorityGeneral).Goto(flow.TableGwMetered)

	// The copy has lost the VM's port, so it is reported without that. The leader then looks the
	// connection up with an ICMP error, which changes no TCP state.
	tcp.In(flow.TableGwMetered, flow.PriorityBeginningEnd).Opening().
		Do(g.meter(), act.SetEthSrc(model.MAC{}), handlers.HeadersToController)
	g.toRouter.In(flow.TableGwOtherPort, flow.PrioritySpecific).InPort(flow.Controller).ICMP().Tracked(flow.CTRel).Not(flow.CTInv).
		Do(reportOrigin...)
}

// lookUpCopy looks up a copy of a translated packet that has the VM's address again. Only the mark shows that it was found:
// until there is a reply, Linux calls the connection new, and a lookup does not translate it.
func (g gateway) lookUpCopy() flow.Action {
	return act.Clone(act.Move(flow.FieldCTIPSrc, flow.FieldIPSrc), untrack, flow.CT{Zone: g.Zone, Table: flow.TableGwOtherPort})
}

// datagrams starts a rule for the UDP that leaves by SNAT. Fragments show no ports, and are not checked.
func (g gateway) datagrams(priority uint16) rule.Draft {
	return g.fromVMs.In(flow.TableGwEntry, priority).UDP().Fragment(flow.FragmentNo)
}

// udpPortChecks is portChecks for UDP. Any datagram may be the first, so only the mark says whether a flow is checked.
func (g gateway) udpPortChecks() {
	udp := g.toRouter.UDP()
	unchecked := udp.Tracked(0).Not(flow.CTInv | flow.CTRel | flow.CTRpl).Mark(handlers.MarkUnchecked)

	udp.In(flow.TableGwSNATPort, flow.PriorityGeneral).Do(g.leave()...)
	unchecked.Tracked(flow.CTSNAT).In(flow.TableGwSNATPort, flow.PrioritySpecific).After(g.lookUpCopy()).Do(g.leave()...)
	// A DNS query has a flow of its own. Those that SNAT remaps would displace the flows that last.
	const dnsPort = 53
	udp.In(flow.TableGwSNATPort, flow.PriorityException).ToPorts(flow.ExactPort(dnsPort)).Do(g.leave()...)

	unchecked.In(flow.TableGwOtherPort, flow.PrioritySpecific).Do(withMark(g.translate(), handlers.MarkPortKept)...)
	udp.In(flow.TableGwOtherPort, flow.PriorityGeneral).Goto(flow.TableGwMetered)
	udp.In(flow.TableGwMetered, flow.PriorityBeginningEnd).Do(g.meter(), act.SetEthSrc(model.MAC{}), handlers.HeadersToController)
}

// reportOrigin sends the leader a packet with the address and port that opened its connection in the address register.
var reportOrigin = []flow.Action{
	flow.Move{From: flow.FieldCTIPSrc, To: flow.FieldReg11},
	flow.Move{From: flow.FieldCTTPSrc, To: flow.FieldReg10, Bits: 16},
	flow.SetMAC{Field: flow.FieldEthSrc},
	handlers.HeadersToController,
}

// remappedPorts writes the rules for connections to which SNAT has given another port than the VM's.
func (g gateway) remappedPorts(db state.View) {
	// What begins or ends a connection goes to the port checks. The rule for resets in recovery sends those there too.
	translate := g.translate()
	translate.Table = flow.TableGwSNATPort
	outbound := g.fromVMs.In(flow.TableGwEntry, flow.PriorityBeginningEnd)
	outbound.Opening().Do(withMark(translate, handlers.MarkUnchecked)...)
	outbound.Flags(flow.TCPFin, flow.TCPSyn).Do(translate)
	g.datagrams(flow.PrioritySNATUDP).Do(markingDatagram(translate)...)
	if g.hasNetworks {
		g.portChecks()
		g.udpPortChecks()
	}

	// The leader gets the end of a connection as it leaves.
	g.toRouter.In(flow.TableGwMetered, flow.PriorityStatefulSNAT).TCP().Tracked(0).Not(flow.CTInv | flow.CTRel).
		After(g.meter()).Do(reportOrigin...)

	// For a connection from an earlier gateway, a copy of the packet creates the entry with the port that it had, and is
	// dropped. The packet itself continues like any other of a known connection. A new connection gets whatever port is
	// free. The rule comes before those of load balancers, which take all that a member sends.
	for _, p := range earlierPorts.Of(db, g.Router) {
		restore := flow.CT{Commit: true, Zone: g.Zone, NAT: act.SNAT(g.SNATIP, p.Port)}
		withEnds := func(d rule.Draft) rule.Draft {
			return d.FromIP(p.VM.Addr()).FromPorts(flow.ExactPort(p.VM.Port())).ToIP(p.Far.Addr()).ToPorts(flow.ExactPort(p.Far.Port()))
		}
		if p.UDP { // its entry outlasts the flow, so it must not take a member's later response
			withEnds(g.datagrams(flow.PrioritySNATStoredUDP)).After(act.Clone(restore)).Do(markingDatagram(translate)...)
			continue
		}
		withEnds(g.toRouter.In(flow.TableGwMembers, flow.PriorityLBAnswer).Flags(0, flow.TCPSyn)).
			After(act.Clone(restore)).Goto(flow.TableGwEntry)
	}
}

// earlierPorts are the connections of a router with another port than the VM's that began on an
// earlier gateway. Those of UDP count on every gateway: a later flow between the same ends must get the stored port at
// once, or it would change its port at the next move.
var earlierPorts = state.NewFact(func(db state.View, router string) (out []model.OtherPort) {
	if st := db.RouterStatus(router); st != nil {
		for _, p := range st.OtherPorts {
			if p.UDP || p.Moves != st.Moves {
				out = append(out, p)
			}
		}
	}
	return out
})
