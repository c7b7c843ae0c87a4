package securitygroup

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// port computes what the VM of a port and its address need.
func port(db state.View, p *model.Port, give handlers.Give) {
	rules, on := policyOf(db)
	if !on {
		return
	}
	set, waiting := ofVM(db, p, rules.closed || len(p.SecurityGroups) > 0)
	give.Emit(handlers.OwnerOf(name, "port", p.Key()), set, waiting...)
	if len(p.SecurityGroups) > 0 && !p.MAC.IsMulticast() && handlers.CheckMAC(db, p) == nil {
		give(handlers.OwnerOf(name, "member", p.Key()), asRemote(db, p), nil)
	}
}

// usualRules is room for the rules of a VM whose groups have one priority.
const usualRules = 20

// ofVM are the rules on the bridges that a VM is, or may be moving to.
func ofVM(db state.View, p *model.Port, judged bool) (set flow.Set, waiting []*model.Problem) {
	attachments, _ := handlers.Attachments(db, p)
	if len(attachments) == 0 {
		return set, nil // the VM doesn't run
	}
	zone := handlers.ZoneOf(db, p.NetworkID)
	// own is for every bridge, and unbound for those where floods reach the port together with others.
	own, unbound := []flow.Rule(nil), []flow.Rule{bypassIngress(unboundPorts(zone, flow.Match{}))}
	if judged {
		if zone == 0 {
			waiting = append(waiting, waitfor.Decision(model.KindNetwork, p.NetworkID, "the leader to assign a conntrack zone to network %s", p.NetworkID))
		}
		own, unbound = append(make([]flow.Rule, 0, usualRules), tracked(p.MAC, zone)...), nil
		ip := handlers.OwnAddress(db, p)
		if ip.IsValid() {
			own = append(own, ownConnections(p, ip)...)
		}
		if len(attachments) == 1 && !handlers.MayBeAnywhere(db, p) {
			for _, mac := range handlers.HeldMACs(db, p) {
				own = append(own, commitAtIngress(mac, zone))
			}
		}
		if db.Family() == model.IPv4 && handlers.ForwardsDHCP(db, p) { // see linkMessages for DHCPv6
			requests, responses := forwardedDHCP(p, handlers.NetworkOf(db, p.NetworkID).Prefix())
			for _, m := range requests {
				own = append(own, bypassEgress(handlers.SubjectOf(p.MAC).Match(m)))
			}
			own, unbound = append(own, bypassIngress(handlers.SubjectOf(p.MAC).Match(responses))), []flow.Rule{bypassIngress(unboundPorts(zone, responses))}
		}
		var byPriority []vmEnds
		for _, id := range p.SecurityGroups {
			if db.SecurityGroup(id) == nil {
				waiting = append(waiting, model.NotFound(model.KindSecurityGroup, id))
			}
			more := vmEndsOf.Of(db, id)
			i := slices.IndexFunc(byPriority, func(e vmEnds) bool { return e.priority == more.priority })
			if i < 0 {
				i, byPriority = len(byPriority), append(byPriority, vmEnds{priority: more.priority})
			}
			ends := &byPriority[i]
			ends.ingress, ends.egress = append(ends.ingress, more.ingress...), append(ends.egress, more.egress...)
			ends.cluster = append(ends.cluster, more.cluster...)
		}
		matches := func(outbound bool) []flow.Match {
			if ip.IsValid() && db.Policy().UsesHelpers() {
				return append(sides(p.MAC, outbound), related(p.MAC, ip, outbound))
			}
			if p.Addressless() && db.Policy().UsesHelpers() {
				return append(sides(p.MAC, outbound), relatedUDP(p.MAC, outbound)...)
			}
			return sides(p.MAC, outbound)
		}
		for _, e := range byPriority {
			own = append(own, withClauses(e.priority, e.egress, matches(true)...)...)
			own = append(own, withClauses(e.priority, e.ingress, matches(false)...)...)
			if len(e.cluster) > 0 {
				own = append(own, withClauses(e.priority, e.cluster, sidesOf(handlers.ClusterSubjectOf(p.MAC), false)...)...)
			}
		}
		if slices.ContainsFunc(byPriority, func(e vmEnds) bool { return len(e.ingress) > 0 }) {
			own = append(own, errorsAboutReplies(db.Family(), p, ip)...)
		}
		if allowsEverything(db, p) {
			own = append(own, halfConnections(p.MAC))
		}
	}
	for _, a := range attachments {
		set.Rules = handlers.AppendOn(set.Rules, a.DPID, own...)
		if floodedAsUnbound(a) {
			set.Rules = handlers.AppendOn(set.Rules, a.DPID, unbound...)
		}
	}
	return set, waiting
}

func floodedAsUnbound(a handlers.Attachment) bool { return a.Interface == "" || a.Learning }

// unboundPorts returns m for floods to the unbound ports of the network with a zone.
func unboundPorts(zone uint16, m flow.Match) flow.Match {
	m.Registers = m.Registers.And(handlers.RegZone, uint32(zone), allBits)
	return handlers.UnboundPorts.Match(m)
}

// forwardedDHCP matches what passes a port's groups so that it gets a lease from a server in its network.
// The server of a port without an address may be anywhere behind a relay.
func forwardedDHCP(p *model.Port, network netip.Prefix) (requests []flow.Match, responses flow.Match) {
	everybody, responses := handlers.DHCPRequest, handlers.DHCPResponse
	everybody.IPDst = netip.MustParsePrefix("255.255.255.255/32")
	requests = []flow.Match{everybody}
	if network.Addr().Is4() && network.Bits() > 0 && network != everybody.IPDst {
		server := handlers.DHCPRequest
		server.IPDst = network
		if requests = append(requests, server); p.IP.IsValid() {
			responses.IPSrc = network
		}
	}
	return requests, responses
}

// tracked leads the IP packets of a VM through the connection tracker to the lists. Other protocols, of
// which the lists know nothing, are dropped, and so is everything while the network has no zone.
func tracked(mac model.MAC, zone uint16) []flow.Rule {
	port := handlers.SubjectOf(mac)
	rules := []flow.Rule{
		{Table: flow.TableEgress, Priority: priorityOther, Match: port.Match(flow.Match{})},
		{Table: flow.TableIngress, Priority: priorityOther, Match: port.Match(flow.Match{})},
	}
	if zone == 0 {
		return rules
	}
	network, track := handlers.Load(handlers.RegZone, uint32(zone)), flow.CT{Table: flow.TableGroupRules, Zone: zone}
	return append(rules,
		flow.Rule{Table: flow.TableEgress, Priority: priorityTrack, Match: port.Match(ipv4), Actions: []flow.Action{network, track}},
		flow.Rule{
			Table: flow.TableIngress, Priority: priorityTrack, Match: port.Match(ipv4),
			Actions: []flow.Action{network, handlers.Load(handlers.RegDirection, handlers.DirectionIngress), track},
		},
		flow.Rule{
			Table: flow.TableIngress, Priority: priorityStateless, Match: port.Match(flow.Match{EthType: flow.EthTypeIPv4, Registers: stateless}),
			Actions: []flow.Action{network}, Goto: flow.TableGroupRules,
		})
}

// The states of packets that go the way of their connection's first one, and of the others.
var (
	original = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv | flow.CTRpl}
	reverse  = flow.Masked32{Value: flow.CTTrk | flow.CTRpl, Mask: flow.CTTrk | flow.CTInv | flow.CTRpl}
)

// sides match the packets of a VM that rules of one direction are about: those of the first
// sender of a connection when the VM sends (egress) or gets them (ingress), and the answers
// the other way.
func sides(mac model.MAC, outbound bool) []flow.Match {
	return sidesOf(handlers.SubjectOf(mac), outbound)
}

func sidesOf(port handlers.Subject, outbound bool) []flow.Match {
	const bit = handlers.DirectionIngress // it is set for stateless ingress too
	first, answer := flow.Registers{}.And(handlers.RegDirection, 0, bit), flow.Registers{}.And(handlers.RegDirection, bit, bit)
	if !outbound {
		first, answer = answer, first
	}
	return []flow.Match{
		port.Match(flow.Match{EthType: flow.EthTypeIPv4, Registers: first, CTState: original}),
		port.Match(flow.Match{EthType: flow.EthTypeIPv4, Registers: answer, CTState: reverse}),
	}
}
