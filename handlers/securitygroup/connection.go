package securitygroup

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// A connection is committed when its first packet has passed both ends, or leaves the bridge: one that the
// other end refused must not count as known.
//
// A connection that a port opens from its own address carries the port's mark, and only that port gets the
// replies. So the next VM with the address doesn't inherit it. Other connections have no mark: those from
// elsewhere, those that a VM forwards, those of virtual addresses, and those from before an upgrade.

// Priorities in flow.TableGroupAllowed, from low to high.
const (
	priorityDefault   = flow.PriorityGeneral
	priorityKnown     = flow.PriorityGeneral + 1
	priorityNew       = flow.PriorityGeneral + 2
	priorityOtherMark = flow.PrioritySpecific
	priorityOwnMark   = flow.PriorityException
	priorityExpected  = flow.PriorityException + 1
)

const allBits = 1<<32 - 1

var (
	egress    = flow.Register(handlers.RegDirection, handlers.DirectionEgress)
	ingress   = flow.Register(handlers.RegDirection, handlers.DirectionIngress)
	stateless = flow.Register(handlers.RegDirection, handlers.DirectionStateless)
	noMark    = flow.Register(handlers.RegMark, 0)

	began      = flow.Masked32{Value: flow.CTTrk | flow.CTNew, Mask: flow.CTTrk | flow.CTNew}
	expected   = flow.Masked32{Value: flow.CTTrk | flow.CTNew | flow.CTRel, Mask: flow.CTTrk | flow.CTNew | flow.CTRel}
	reply      = flow.Masked32{Value: flow.CTTrk | flow.CTRpl, Mask: flow.CTTrk | flow.CTRpl}
	plainReply = flow.Masked32{Value: flow.CTTrk | flow.CTRpl, Mask: flow.CTTrk | flow.CTRpl | flow.CTRel}
	request    = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTRpl | flow.CTRel}

	errorAboutReply = flow.Masked32{Value: flow.CTTrk | flow.CTRel, Mask: flow.CTTrk | flow.CTRel | flow.CTNew | flow.CTRpl | flow.CTInv}

	forward = flow.Resubmit{Table: flow.TableForward}
	commit  = flow.Resubmit{Table: flow.TableGroupRecord}
)

func allowed(priority uint16, m flow.Match, next uint8, actions ...flow.Action) flow.Rule {
	m.EthType = flow.EthTypeIPv4
	return flow.Rule{Table: flow.TableGroupAllowed, Priority: priority, Match: m, Actions: actions, Goto: next}
}

// connections are the rules of a bridge for packets that a group has allowed.
func connections() []flow.Rule {
	arriving := ingress.And(handlers.RegMark, 0, allBits)
	return []flow.Rule{
		allowed(priorityDefault, flow.Match{Registers: egress}, 0, forward),
		allowed(priorityNew, flow.Match{Registers: egress, CTState: began}, flow.TableGroupCommit),
		// A connection that a helper expects has the mark of its control connection before it is committed.
		allowed(priorityExpected, flow.Match{Registers: egress, CTState: expected}, flow.TableGroupCommit),
		{Table: flow.TableGroupCommit, Actions: []flow.Action{commit, handlers.Load(handlers.RegMark, 0), forward}},

		allowed(priorityDefault, flow.Match{Registers: ingress}, flow.TableOutput, commit),
		allowed(priorityKnown, flow.Match{Registers: arriving}, flow.TableOutput),
		allowed(priorityNew, flow.Match{Registers: arriving, CTState: began}, flow.TableOutput, commit),
		allowed(priorityOwnMark, flow.Match{Registers: ingress, CTState: reply, CTMark: flow.Masked32{Mask: allBits}}, flow.TableOutput),

		allowed(priorityDefault, flow.Match{Registers: stateless}, flow.TableOutput),
	}
}

// records commit a connection: with the pending mark if there is one, and with a helper for FTP and TFTP.
func records(helpers bool) (rules []flow.Rule) {
	add := func(priority uint16, h handlers.ConntrackHelper) {
		ct := flow.CT{Commit: true, SameZone: true, Helper: h.Helper}
		marked := ct
		marked.MarkFrom = handlers.Field(handlers.RegMark)
		rules = append(rules, flow.Rule{Table: flow.TableGroupRecord, Priority: priority, Match: h.Match, Actions: []flow.Action{marked}})
		h.Match.Registers = noMark
		rules = append(rules, flow.Rule{Table: flow.TableGroupRecord, Priority: priority + 1, Match: h.Match, Actions: []flow.Action{ct}})
	}
	add(flow.PriorityGeneral, handlers.ConntrackHelper{Match: ipv4})
	for _, h := range handlers.ConntrackHelpers {
		if helpers {
			add(flow.PrioritySpecific, h)
		}
	}
	return rules
}

// related matches the connections that a helper expects for one of a port, in both directions. Conntrack shows
// them with the addresses and ports of the control connection, so they live as long as a rule allows that one.
func related(mac model.MAC, ip netip.Addr, outbound bool) flow.Match {
	m := flow.Match{EthType: flow.EthTypeIPv4, Connection: true, CTState: flow.Masked32{Value: flow.CTTrk | flow.CTRel, Mask: flow.CTTrk | flow.CTRel | flow.CTInv}}
	if outbound {
		m.IPSrc = flow.Host(ip)
	} else {
		m.IPDst = flow.Host(ip)
	}
	return handlers.SubjectOf(mac).Match(m)
}

// relatedUDP is related for a port whose address is not known. Only TFTP expects UDP, and always from the server, so
// the direction of the transfer tells which end has opened the control connection.
func relatedUDP(mac model.MAC, outbound bool) []flow.Match {
	matches := sides(mac, !outbound)
	for i := range matches {
		m := &matches[i]
		m.IPProto, m.CTState = flow.ProtoUDP, ifRelated(m.CTState)
	}
	return matches
}

// errorsAboutReplies admit the ICMP errors that a port's replies cause, such as "fragmentation needed". No list
// can: on the kernel datapath, Open vSwitch hides the connection's addresses and ports from a packet that is
// related, but neither new nor a reply. ip is invalid if the port has no address that it can use.
func errorsAboutReplies(f model.Family, p *model.Port, ip netip.Addr) (rules []flow.Rule) {
	addresses := handlers.AllowedPrefixesIn(f, p)
	if ip.IsValid() && !slices.Contains(addresses, flow.Host(ip)) {
		addresses = append(addresses, flow.Host(ip))
	}
	for _, a := range addresses {
		m := flow.Match{EthType: flow.EthTypeIPv4, IPProto: flow.ProtoICMP, IPDst: handlers.MatchPrefix(a), Registers: ingress, CTState: errorAboutReply}
		rules = append(rules, withoutGroups(p.MAC, m))
	}
	return rules
}

// markOf is the conntrack mark of a port. It is never 0, and another one for a later port with the MAC.
func markOf(p *model.Port) uint32 {
	h := fnv.New32a()
	h.Write(binary.BigEndian.AppendUint64(slices.Clone(p.MAC[:]), cmp.Or(uint64(p.Incarnation), uint64(p.Created))))
	return max(h.Sum32(), 1)
}

// ownConnections mark the connections that a port opens from its address. A reply with another port's mark
// is evaluated again as the first packet of a connection.
func ownConnections(p *model.Port, ip netip.Addr, firstTable uint8) []flow.Rule {
	port, mark := handlers.SubjectOf(p.MAC), flow.Masked32{Value: markOf(p), Mask: allBits}
	return []flow.Rule{
		allowed(priorityOwnMark, port.Match(flow.Match{Registers: egress, CTMark: mark}), 0, forward),
		allowed(priorityOtherMark, port.Match(flow.Match{Registers: egress, CTState: request, IPSrc: flow.Host(ip)}), flow.TableGroupCommit,
			handlers.Load(handlers.RegMark, mark.Value)),
		allowed(priorityOwnMark, port.Match(flow.Match{Registers: ingress, CTState: reply, CTMark: mark}), flow.TableOutput),
		allowed(priorityOtherMark, port.Match(flow.Match{Registers: ingress, CTState: plainReply, IPDst: flow.Host(ip)}), 0,
			handlers.Load(handlers.RegDirection, handlers.DirectionStateless), flow.CT{Zone: flow.ZoneEmpty, Table: firstTable}),
	}
}

// commitAtIngress leaves the commit to the ingress stage of a port, for what its neighbours send to it.
func commitAtIngress(mac model.MAC, zone uint16) flow.Rule {
	return flow.Rule{
		Table: flow.TableGroupCommit, Priority: flow.PrioritySpecific,
		Match: flow.Match{Registers: flow.Register(handlers.RegZone, uint32(zone)), EthDst: mac}, Actions: []flow.Action{forward},
	}
}
