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
	if !on || handlers.IsPlain(db, p.NetworkID) {
		return
	}
	ofVM(db, p, rules.closed || len(p.SecurityGroups) > 0, give)
	if len(p.SecurityGroups) > 0 && !p.MAC.IsMulticast() && handlers.CheckMAC(db, p) == nil {
		give(handlers.OwnerOf(name, "member", p.Key()), asRemote(db, p), nil)
	}
}

// vm is a port with what its rules depend on, in one family.
type vm struct {
	*model.Port
	db   state.View
	zone uint16
	ip   netip.Addr // invalid if it has no address that it can use
	// judged says that it passes only what a group or policy allows.
	judged  bool
	profile profile
}

// usualRules is room for the rules of a VM whose groups have one priority.
const usualRules = 20

// ofVM computes the rules on the bridges that a VM is on, or may be moving to.
func ofVM(db state.View, p *model.Port, judged bool, give handlers.Give) {
	owner := handlers.OwnerOf(name, "port", p.Key())
	attachments, _ := handlers.Attachments(db, p)
	if len(attachments) == 0 {
		give.Emit(owner, flow.Set{}) // the VM doesn't run
		return
	}
	v := vm{Port: p, db: db, zone: handlers.ZoneOf(db, p.NetworkID), judged: judged, profile: profileOf(db, p)}
	var own, groups []flow.Rule
	var waiting []*model.Problem
	if judged || !v.profile.isEmpty() {
		v.ip = handlers.OwnAddress(db, p)
		own = v.connections(len(attachments) == 1 && !handlers.MayBeAnywhere(db, p))
		waiting = v.problems()
		if v.profile.isEmpty() {
			own = v.appendGroups(own)
		} else {
			groups = v.appendGroups(nil)
		}
	}
	var set, ofGroups flow.Set
	for _, a := range attachments {
		set.Rules = handlers.AppendOn(set.Rules, a.DPID, own...)
		ofGroups.Rules = handlers.AppendOn(ofGroups.Rules, a.DPID, groups...)
		if floodedAsUnbound(a) {
			set.Rules = handlers.AppendOn(set.Rules, a.DPID, v.unboundFloods(a)...)
		}
	}
	give.Emit(owner, set, waiting...)
	if len(groups) > 0 { // a team can make these too large for a switch, which must not hold up a policy
		give(handlers.OwnerOf(name, "port", p.Key(), "groups"), ofGroups, nil)
	}
}

func (v *vm) problems() (waiting []*model.Problem) {
	if v.zone == 0 {
		waiting = append(waiting, waitfor.Decision(model.KindNetwork, v.NetworkID, "the leader to assign a conntrack zone to network %s", v.NetworkID))
	}
	for _, id := range v.SecurityGroups {
		if v.db.SecurityGroup(id) == nil {
			waiting = append(waiting, model.NotFound(model.KindSecurityGroup, id))
		}
	}
	for _, policy := range v.profile.missing {
		waiting = append(waiting, model.NotFound(model.KindFirewallPolicy, policy))
	}
	return waiting
}

// connections are the rules that need no list of a group. settled says that the VM is on one known bridge.
func (v *vm) connections(settled bool) []flow.Rule {
	rules := append(make([]flow.Rule, 0, usualRules), v.tracked()...)
	if v.ip.IsValid() {
		rules = append(rules, ownConnections(v.Port, v.ip, v.profile)...)
	}
	if settled {
		for _, mac := range handlers.HeldMACs(v.db, v.Port) {
			rules = append(rules, commitAtIngress(mac, v.zone))
		}
	}
	if port := handlers.SubjectOf(v.MAC); v.forwardsDHCP() {
		requests, responses := forwardedDHCP(v.Port, v.network())
		for _, m := range requests {
			rules = append(rules, bypassEgress(port.Match(m)))
		}
		rules = append(rules, v.admitDHCP(port.Match(responses), !v.profile.isEmpty())...)
	}
	if !v.judged {
		rules = append(rules, withoutGroups(v.MAC, flow.Match{EthType: flow.EthTypeIPv4, CTState: known}))
	}
	if !v.profile.denies() && (!v.judged || allowsEverything(v.db, v.Port)) {
		rules = append(rules, halfConnections(v.MAC))
	}
	return append(rules, v.firewall()...)
}

// withoutGroups allows packets of a port whatever its groups say.
func withoutGroups(mac model.MAC, m flow.Match) flow.Rule {
	return flow.Rule{Table: flow.TableGroupRules, Priority: flow.PriorityGeneral, Match: handlers.SubjectOf(mac).Match(m), Goto: flow.TableGroupAllowed}
}

// appendGroups appends the port's part in the lists of its groups.
func (v *vm) appendGroups(rules []flow.Rule) []flow.Rule {
	var byPriority []vmEnds
	for _, id := range v.SecurityGroups {
		more := vmEndsOf.Of(v.db, id)
		i := slices.IndexFunc(byPriority, func(e vmEnds) bool { return e.priority == more.priority })
		if i < 0 {
			i, byPriority = len(byPriority), append(byPriority, vmEnds{priority: more.priority})
		}
		ends := &byPriority[i]
		ends.ingress, ends.egress = append(ends.ingress, more.ingress...), append(ends.egress, more.egress...)
		ends.cluster = append(ends.cluster, more.cluster...)
	}
	for _, e := range byPriority {
		rules = append(rules, withClauses(e.priority, e.egress, append(sides(v.MAC, true), v.expected(true)...)...)...)
		rules = append(rules, withClauses(e.priority, e.ingress, append(sides(v.MAC, false), v.expected(false)...)...)...)
		if len(e.cluster) > 0 {
			rules = append(rules, withClauses(e.priority, e.cluster, sidesOf(handlers.ClusterSubjectOf(v.MAC), false)...)...)
		}
	}
	if v.profile.allowsIngress() || slices.ContainsFunc(byPriority, func(e vmEnds) bool { return len(e.ingress) > 0 }) {
		rules = append(rules, errorsAboutReplies(v.db.Family(), v.Port, v.ip)...)
	}
	return rules
}

// expected matches the connections that a helper expects for the port's control connections of one direction.
func (v *vm) expected(outbound bool) []flow.Match {
	switch {
	case !v.db.Policy().UsesHelpers():
	case v.ip.IsValid():
		return []flow.Match{related(v.MAC, v.ip, outbound)}
	case v.Addressless():
		return relatedUDP(v.MAC, outbound)
	}
	return nil
}

// unboundFloods admit the floods that need no list, where they reach the port together with others.
func (v *vm) unboundFloods(a handlers.Attachment) (rules []flow.Rule) {
	if v.judged && !v.forwardsDHCP() {
		return nil
	}
	hasPolicies := floodsHavePolicies.Of(v.db, networkOnBridge{v.NetworkID, a.Worker, a.DPID})
	switch {
	case v.judged:
	case hasPolicies:
		rules = append(rules, bypassGroups(unboundPorts(v.zone, flow.Match{EthType: flow.EthTypeIPv4, CTState: known})))
	default:
		return []flow.Rule{bypassIngress(unboundPorts(v.zone, flow.Match{}))}
	}
	if v.forwardsDHCP() {
		_, responses := forwardedDHCP(v.Port, v.network())
		rules = append(rules, v.admitDHCP(unboundPorts(v.zone, responses), hasPolicies)...)
	}
	return rules
}

// forwardsDHCP is about IPv4. See linkMessages for DHCPv6.
func (v *vm) forwardsDHCP() bool {
	return v.db.Family() == model.IPv4 && handlers.ForwardsDHCP(v.db, v.Port)
}

func (v *vm) network() netip.Prefix { return handlers.NetworkOf(v.db, v.NetworkID).Prefix() }

// admitDHCP lets responses pass the groups. Only those from the port's network also pass its firewall policies.
func (v *vm) admitDHCP(responses flow.Match, hasPolicies bool) []flow.Rule {
	if !hasPolicies || responses.IPSrc.IsValid() {
		return []flow.Rule{bypassIngress(responses)}
	}
	tracked := responses
	tracked.CTState = known
	rules := []flow.Rule{bypassGroups(tracked)}
	if network := v.network(); network.Addr().Is4() && network.Bits() > 0 {
		responses.IPSrc = network
		rules = append(rules, bypassIngress(responses))
	}
	return rules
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
func (v *vm) tracked() (rules []flow.Rule) {
	if v.judged {
		rules = dropAll(v.MAC, priorityOther)
	}
	if v.zone == 0 {
		return rules
	}
	port := handlers.SubjectOf(v.MAC)
	network := handlers.Load(handlers.RegZone, uint32(v.zone))
	priority := priorityTrack
	floods := flow.Rule{
		Table: flow.TableIngress, Priority: priorityStateless, Match: port.Match(flow.Match{EthType: flow.EthTypeIPv4, Registers: stateless}),
		Actions: []flow.Action{network},
	}
	if v.profile.isEmpty() {
		floods.Goto = flow.TableGroupRules
	} else {
		priority = priorityFirewall
		floods.Priority = priorityFirewallStateless
		floods.Actions = append(floods.Actions, toFirewall)
	}
	return append(rules,
		flow.Rule{Table: flow.TableEgress, Priority: priority, Match: port.Match(ipv4), Actions: v.profile.track(v.zone, network)},
		flow.Rule{
			Table: flow.TableIngress, Priority: priority, Match: port.Match(ipv4),
			Actions: v.profile.track(v.zone, network, handlers.Load(handlers.RegDirection, handlers.DirectionIngress)),
		},
		floods)
}

func dropAll(mac model.MAC, priority uint16) []flow.Rule {
	port := handlers.SubjectOf(mac).Match(flow.Match{})
	return []flow.Rule{{Table: flow.TableEgress, Priority: priority, Match: port}, {Table: flow.TableIngress, Priority: priority, Match: port}}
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
	first, answer := directionsOf(outbound)
	return []flow.Match{port.Match(first), port.Match(answer)}
}

// directionsOf is sides for any port.
func directionsOf(outbound bool) (first, answer flow.Match) {
	const bit = handlers.DirectionIngress // it is set for stateless ingress too
	first = flow.Match{EthType: flow.EthTypeIPv4, Registers: flow.Registers{}.And(handlers.RegDirection, 0, bit), CTState: original}
	answer = flow.Match{EthType: flow.EthTypeIPv4, Registers: flow.Registers{}.And(handlers.RegDirection, bit, bit), CTState: reverse}
	if !outbound {
		first.Registers, answer.Registers = answer.Registers, first.Registers
	}
	return first, answer
}
