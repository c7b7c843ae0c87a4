package snat

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Packets from outside to a forwarded port of the SNAT address go to a load balancer, so no connection may leave
// from one. Conntrack cannot exclude ports, and in userspace it keeps no source port once it is given a range. So
// the port is checked after the translation, and a connection that got a forwarded one is translated again.

// Priorities of the rules for forwarded ports. Their variants with a conntrack helper have one more.
const (
	priorityForwarded = flow.PriorityStatefulSNAT + 2 // in flow.TableGwEntry, above the helpers' rules
	priorityRemap     = flow.PriorityException + 1    // in flow.TableGwSNATPort
)

// PortRange is the ports from Min to Max.
type PortRange struct{ Min, Max uint16 }

// AvoidPorts returns the rules that keep a router's SNAT off some forwarded ports of TCP or UDP. It takes one of the
// spare ports instead. Calls with equal spare ports return some equal rules.
func AvoidPorts(db state.View, r *model.Router, protocol uint8, forwarded []flow.PortMask, spare PortRange) (rules []flow.Rule) {
	if len(forwarded) == 0 {
		return nil
	}
	s := shared{handlers.SiteOf(db, r.Name)}
	variants := []handlers.ConntrackHelper{{Match: flow.Match{EthType: flow.EthTypeIPv4, IPProto: protocol}}}
	for _, h := range handlers.ConntrackHelpers {
		if h.Match.IPProto == protocol && db.Policy().UsesHelpers() {
			variants = append(variants, h)
		}
	}
	for i, v := range variants {
		above := uint16(min(i, 1))
		keep := s.translate()
		keep.Helper = v.Helper
		remap := keep
		remap.NAT.PortMin, remap.NAT.PortMax = spare.Min, spare.Max
		fromVMs := func(m flow.Match, actions ...flow.Action) {
			rules = append(rules, s.fromVMs(db, r.Internal, priorityForwarded+above, m, actions...)...)
		}
		unchecked := append([]flow.Action{remap}, s.leave()...)

		whole, fragment := v.Match, v.Match
		whole.Fragment, fragment.Fragment = flow.FragmentNo, flow.FragmentYes
		if v.Helper == "" {
			fromVMs(fragment, unchecked...) // it shows no ports
		}
		if protocol == flow.ProtoUDP {
			keep.Table = flow.TableGwSNATPort
			fromVMs(whole, keep)
		}
		for _, whole.TPSrc = range forwarded {
			if protocol == flow.ProtoTCP { // only its SYN passes the check
				fromVMs(whole, unchecked...)
			}
			rules = append(rules, s.translateAgain(priorityRemap+above, whole, remap))
		}
	}
	if protocol == flow.ProtoUDP {
		rules = append(rules, s.checked(flow.PriorityGeneral, flow.Match{EthType: flow.EthTypeIPv4, IPProto: protocol}, s.leave()...))
	}
	return rules
}

// checked is a rule for packets that have just got the SNAT address.
func (s shared) checked(priority uint16, m flow.Match, actions ...flow.Action) flow.Rule {
	m.EthDst, m.IPSrc = s.MAC, flow.Host(s.SNATIP)
	return flow.Rule{Switch: s.Integration, Table: flow.TableGwSNATPort, Priority: priority, Match: m, Actions: actions}
}

// translateAgain is the rule that deletes the connection of a translated packet, restores the packet, and passes it to remap.
// Conntrack deletes an entry when a reply is committed by force, so a copy is turned into one. Force works only on a packet
// that has just been looked up, and in userspace only if that lookup has translated it.
func (s shared) translateAgain(priority uint16, m flow.Match, remap flow.CT) flow.Rule {
	const portBits = 16
	m.CTState = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv | flow.CTRel | flow.CTRpl}
	remap.Table, remap.Force = flow.TableGwSNATPort, true // Linux has made an entry for the copy, to which this is a reply
	srcPort, dstPort, commit := flow.FieldUDPSrc, flow.FieldUDPDst, []flow.Action{remap}
	if m.IPProto == flow.ProtoTCP {
		srcPort, dstPort, commit, m.TCPFlags = flow.FieldTCPSrc, flow.FieldTCPDst, withMark(remap, handlers.MarkUnchecked), opening
	}
	untrack := flow.CT{Zone: flow.ZoneEmpty} // or conntrack would take a changed packet for the translated one
	evict := flow.Clone{
		flow.Move{From: flow.FieldIPDst, To: flow.FieldIPSrc},
		flow.SetIP{Field: flow.FieldIPDst, IP: s.SNATIP},
		flow.Move{From: srcPort, To: flow.FieldReg2, Bits: portBits},
		flow.Move{From: dstPort, To: srcPort},
		flow.Move{From: flow.FieldReg2, To: dstPort, Bits: portBits},
		untrack,
		flow.CT{Zone: s.Zone, NAT: flow.NAT{Kind: flow.NATKnown}},
		flow.CT{Commit: true, Force: true, Zone: s.Zone},
	}
	restore := []flow.Action{flow.Move{From: flow.FieldCTIPSrc, To: flow.FieldIPSrc}, flow.Move{From: flow.FieldCTTPSrc, To: srcPort}, untrack, flow.CT{Zone: s.Zone}}
	return s.checked(priority, m, slices.Concat([]flow.Action{evict}, restore, commit)...)
}
