package securitygroup

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A connection is committed when its first packet has passed both ends, or leaves the bridge: one that the
// other end refused must not count as known.
//
// A connection that a port opens from its own address carries the port's mark, and only that port gets the
// replies. So the next VM with the address doesn't inherit it. Other connections have no mark: those from
// elsewhere, those that a VM forwards, and those of virtual addresses. No port gets their replies at its own
// address, because a former holder may have opened them on another worker.

// Priorities in flow.TableGroupAllowed, from low to high.
const (
	priorityDefault   = flow.PriorityGeneral
	priorityKnown     = flow.PriorityGeneral + 1
	priorityNew       = flow.PriorityGeneral + 2
	priorityOtherMark = flow.PrioritySpecific
	priorityOwnMark   = flow.PriorityException
	priorityExpected  = flow.PriorityException + 1
)

var (
	began      = flow.Masked32{Value: flow.CTTrk | flow.CTNew, Mask: flow.CTTrk | flow.CTNew}
	plainReply = flow.Masked32{Value: flow.CTTrk | flow.CTRpl, Mask: flow.CTTrk | flow.CTRpl | flow.CTRel}

	errorAboutReply = flow.Masked32{Value: flow.CTTrk | flow.CTRel, Mask: flow.CTTrk | flow.CTRel | flow.CTNew | flow.CTRpl | flow.CTInv}

	forward = act.Resubmit(flow.TableForward)
	commit  = act.Resubmit(flow.TableGroupRecord)
)

// connections writes the rules of a bridge for packets that a group has allowed.
func connections(bridge rule.Draft) {
	allowed := bridge.In(flow.TableGroupAllowed, priorityDefault).IP()

	egress := allowed.If(reg.Egress)
	egress.Do(forward)
	egress.Priority(priorityNew).State(began).Goto(flow.TableGroupCommit)
	// A connection that a helper expects has the mark of its control connection before it is committed.
	egress.Priority(priorityExpected).Tracked(flow.CTNew | flow.CTRel).Goto(flow.TableGroupCommit)
	bridge.In(flow.TableGroupCommit, 0).Do(handlers.CommitAtEgress...)

	ingress := allowed.If(reg.Ingress)
	ingress.After(commit).Goto(flow.TableOutput)
	ingress.Priority(priorityKnown).If(reg.NoPendingMark).Goto(flow.TableOutput)
	ingress.Priority(priorityNew).If(reg.NoPendingMark).State(began).After(commit).Goto(flow.TableOutput)

	allowed.If(reg.Stateless).Goto(flow.TableOutput)
}

// records commit a connection: with the pending mark if there is one, and with a helper for FTP and TFTP.
func records(bridge rule.Draft, helpers []handlers.ConntrackHelper) {
	record := func(packets rule.Draft, priority uint16, helper flow.Helper) {
		unmarked := flow.CT{Commit: true, SameZone: true, Helper: helper}
		marked := unmarked
		marked.MarkFrom = reg.PendingMark.Field()
		packets.In(flow.TableGroupRecord, priority).Do(marked)
		packets.In(flow.TableGroupRecord, priority+1).If(reg.NoPendingMark).Do(unmarked)
	}
	var noHelper flow.Helper
	record(bridge.IP(), flow.PriorityGeneral, noHelper)
	for _, h := range helpers {
		record(bridge.Protocol(h.Match.IPProto).ToPorts(h.Match.TPDst), flow.PrioritySpecific, h.Helper)
	}
}

// expected starts the rules for the connections that a helper expects for the port's control connections of one direction.
// Conntrack shows them with the addresses and ports of the control connection, so they live as long as a rule allows that one.
func (v *vm) expected(port rule.Draft, outbound bool) (out []rule.Draft) {
	related := port.State(known).Tracked(flow.CTRel).Original()
	if !v.db.Policy().UsesHelpers() {
		return nil
	}
	if !v.ip.IsValid() && v.Addressless() {
		// Only TFTP expects UDP, and always from the server, so the direction of the transfer tells which end has
		// opened the control connection.
		requests, replies := sides(port.UDP(), !outbound)
		return []rule.Draft{requests.Tracked(flow.CTRel), replies.Tracked(flow.CTRel)}
	}
	for _, a := range v.addresses() {
		switch {
		case !a.IsSingleIP(): // the other end may be in it too
		case outbound:
			out = append(out, related.FromIP(a.Addr()))
		default:
			out = append(out, related.ToIP(a.Addr()))
		}
	}
	return out
}

// addresses returns the port's allowed addresses, and its own.
func (v *vm) addresses() []netip.Prefix {
	addresses := handlers.AllowedPrefixesIn(v.db.Family(), v.Port)
	if v.ip.IsValid() && !slices.Contains(addresses, flow.Host(v.ip)) {
		addresses = append(addresses, flow.Host(v.ip))
	}
	return addresses
}

// errorsAboutReplies admit the ICMP errors that a port's replies cause, such as "fragmentation needed". No list
// can: on the kernel datapath, Open vSwitch hides the connection's addresses and ports from a packet that is
// related, but neither new nor a reply.
func (v *vm) errorsAboutReplies(port rule.Draft) {
	errors := port.In(flow.TableGroupRules, priorityWithoutGroups).If(reg.Ingress).ICMP().State(errorAboutReply)
	for _, a := range v.addresses() {
		errors.To(handlers.MatchPrefix(a)).Goto(flow.TableGroupAllowed)
	}
}

// ownConnections mark the connections that a port opens from its address. A reply without that mark
// is evaluated again as the first packet of a connection.
func (v *vm) ownConnections(port rule.Draft) {
	mark := handlers.PortMark(v.Port)
	allowed := port.In(flow.TableGroupAllowed, priorityOwnMark).IP()

	egress := allowed.If(reg.Egress)
	egress.Mark(mark).Do(forward)
	egress.Priority(priorityOtherMark).Tracked(0).Not(flow.CTRpl | flow.CTRel).FromIP(v.ip).After(reg.PendingMark.Is(mark).Load()).Goto(flow.TableGroupCommit)

	ingress := allowed.If(reg.Ingress)
	ingress.Tracked(flow.CTRpl).Mark(mark).Goto(flow.TableOutput)
	ingress.Priority(priorityOtherMark).State(plainReply).ToIP(v.ip).Do(v.policies.track(flow.ZoneEmpty, reg.Stateless.Load())...)
}

// commitAtIngress leaves the commit to the ingress stage of a port, for what its neighbours send to it. An entry that exists
// gets its mark at once, because the ingress stage may see a remapped source port.
func (v *vm) commitAtIngress(bridges rule.Draft) {
	inNetwork := bridges.In(flow.TableGroupCommit, flow.PrioritySpecific).If(reg.Zone.Is(uint32(v.zone))).State(began)
	for _, mac := range handlers.HeldMACs(v.db, v.Port) {
		inNetwork.ToMAC(mac).Do(forward)
	}
}

// On an asymmetric path a port sees one direction of a connection, and conntrack calls those packets invalid. No rule
// can say whether it allows them, because they have no original tuple. But a port that allows everything, and has no Deny, needs none.

// allowsEverything reports whether a port's groups allow all protocols from and to all addresses.
func allowsEverything(db state.View, p *model.Port) bool {
	var all directions
	for _, id := range p.SecurityGroups {
		open := openDirections.Of(db, id)
		all.ingress, all.egress = all.ingress || open.ingress, all.egress || open.egress
	}
	return all.ingress && all.egress
}

type directions struct{ ingress, egress bool }

// openDirections are those in which a group allows everything.
var openDirections = state.NewFamilyFact(func(db state.View, group string) (open directions) {
	g := db.SecurityGroup(group)
	if g == nil {
		return open
	}
	for i := range g.Rules {
		r := &g.Rules[i]
		l, why := r.List()
		if protocol, _ := r.ProtocolNumber(); why == "" && r.Family() == db.Family() && protocol == 0 && !r.HasPortsWithoutProtocol() && l.IsForAllPeers() {
			open.ingress, open.egress = open.ingress || !l.Egress, open.egress || l.Egress
		}
	}
	return open
})
