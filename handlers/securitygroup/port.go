package securitygroup

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/handlers/internal/waitfor"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// port computes what the VM of a port and its address need.
func port(db state.View, p *model.Port, out *rule.Output) {
	if !Tracks(db, p) {
		return
	}
	ofVM(db, p, out)
	if len(p.SecurityGroups) > 0 && !p.MAC.IsMulticast() && handlers.CheckMAC(db, p) == nil {
		asRemote(db, p, out.Owner(db, name, "member", p.Key()))
	}
}

// vm is a port with what its rules depend on, in one family.
type vm struct {
	*model.Port
	db       state.View
	zone     uint16
	ip       netip.Addr // invalid if it has no address that it can use
	policies policySummary
}

// usualRules is room for the rules of a VM whose groups have one priority.
const usualRules = 20

// ofVM computes the rules on the bridges that a VM is on, or may be moving to.
func ofVM(db state.View, p *model.Port, out *rule.Output) {
	set := out.Owner(db, name, "port", p.Key())
	attachments, _ := handlers.Attachments(db, p)
	if len(attachments) == 0 {
		return // the VM doesn't run
	}
	v := vm{Port: p, db: db, zone: handlers.ZoneOf(db, p.NetworkID), policies: summaryOf(db, p)}
	v.ip = handlers.OwnAddress(db, p)
	set.WaitFor(v.problems()...)
	set.Rules = make([]flow.Rule, 0, usualRules*len(attachments))
	bridges := bridgesOf(attachments)
	v.connections(set.On(bridges...), len(attachments) == 1 && !handlers.MayBeAnywhere(db, p))
	ofGroups := set
	if v.policies.hasPolicies {
		awaitingPolicies(set.On(bridges...), v.MAC).IP().Do(toFirewall)
		// A team can make these too large for a switch, which must not hold up a policy.
		ofGroups = out.Owner(db, name, "port", p.Key(), "groups")
		ofGroups.OmitIfEmpty = true
	}
	v.groups(ofGroups.On(bridges...).About(v.MAC))
	for _, a := range attachments {
		if floodedAsUnbound(a) {
			v.unboundFloods(set.On(a.DPID), a)
		}
	}
}

func bridgesOf(attachments []handlers.Attachment) (bridges []model.DPID) {
	for _, a := range attachments {
		bridges = append(bridges, a.DPID)
	}
	return bridges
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
	for _, policy := range v.policies.missing {
		waiting = append(waiting, model.NotFound(model.KindFirewallPolicy, policy))
	}
	return waiting
}

// connections writes the rules that need no list. settled says that the VM is on one known bridge.
func (v *vm) connections(bridges rule.Draft, settled bool) {
	port := bridges.About(v.MAC)
	v.tracked(port)
	if v.ip.IsValid() {
		v.ownConnections(port)
	}
	if settled {
		v.commitAtIngress(bridges)
	}
	if v.forwardsDHCP() {
		for _, servers := range dedup.List(append(shared.PrefixesOf(v.db, v.NetworkID), broadcast)) {
			bypassEgress(bridges.Matching(handlers.DHCPRequest).About(v.MAC).To(servers))
		}
		v.admitDHCP(bridges.Matching(handlers.DHCPResponse).About(v.MAC), v.policies.hasPolicies)
	}
	if !v.policies.denies && allowsEverything(v.db, v.Port) {
		port.In(flow.TableGroupRules, priorityWithoutGroups).IP().Tracked(flow.CTInv).Goto(flow.TableGroupAllowed) // for asymmetric paths
	}
}

// groups writes the port's part in the lists of its groups.
func (v *vm) groups(port rule.Draft) {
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
		lists := port.In(flow.TableGroupRules, e.priority)
		v.join(lists, true, e.egress)
		v.join(lists, false, e.ingress)
		if len(e.cluster) > 0 {
			requests, replies := sides(lists.Subject(uint64(handlers.ClusterSubjectOf(v.MAC))), false)
			requests.Do(e.cluster...)
			replies.Do(e.cluster...)
		}
	}
	if v.policies.allowsIngress || slices.ContainsFunc(byPriority, func(e vmEnds) bool { return len(e.ingress) > 0 }) {
		v.errorsAboutReplies(port)
	}
}

// join gives some conjunction actions to the port's connections of one direction.
func (v *vm) join(port rule.Draft, outbound bool, actions []flow.Action) {
	if len(actions) == 0 {
		return
	}
	requests, replies := sides(port, outbound)
	requests.Do(actions...)
	replies.Do(actions...)
	for _, related := range v.expected(port, outbound) {
		related.Do(actions...)
	}
}

// unboundFloods admit the floods that need no list, where they reach the port together with others.
func (v *vm) unboundFloods(bridge rule.Draft, a handlers.Attachment) {
	if v.forwardsDHCP() {
		hasPolicies := floodsHavePolicies.Of(v.db, networkOnBridge{v.NetworkID, a.Worker, a.DPID})
		v.admitDHCP(unboundPorts(bridge.Matching(handlers.DHCPResponse), v.zone), hasPolicies)
	}
}

// forwardsDHCP is about IPv4. See passLinkMessages for DHCPv6.
func (v *vm) forwardsDHCP() bool {
	return v.db.Family() == model.IPv4 && handlers.ForwardsDHCP(v.db, v.Port)
}

var broadcast = netip.MustParsePrefix("255.255.255.255/32")

// admitDHCP lets the responses from a port's network pass its groups and its firewall policies. The server of a port
// without an address may be anywhere behind a relay, so other responses to it pass only the groups.
func (v *vm) admitDHCP(responses rule.Draft, hasPolicies bool) {
	network := shared.PrefixesOf(v.db, v.NetworkID)
	switch {
	case len(network) > 0 && v.IP.IsValid():
	case hasPolicies:
		bypassGroups(responses)
	default:
		bypassIngress(responses)
		return
	}
	for _, servers := range network {
		bypassIngress(responses.From(servers))
	}
}

func floodedAsUnbound(a handlers.Attachment) bool { return a.Interface == "" || a.Learning }

// unboundPorts narrows a rule to the floods for the unbound ports of the network with a zone.
func unboundPorts(packets rule.Draft, zone uint16) rule.Draft {
	return packets.Subject(uint64(handlers.UnboundPorts)).If(reg.Zone.Is(uint32(zone)))
}

// tracked leads the IP packets of a VM through the connection tracker to the lists. Other protocols, of
// which the lists know nothing, are dropped, and so is everything while the network has no zone.
func (v *vm) tracked(port rule.Draft) {
	dropAll(port, priorityOther)
	if v.zone == 0 {
		return
	}
	var setZone flow.Action = reg.Zone.Is(uint32(v.zone)).Load()
	ip := port.IP()
	floods := ip.If(reg.Stateless)
	priority := priorityTrack
	if !v.policies.hasPolicies {
		floods.In(flow.TableIngress, priorityStateless).After(setZone).Goto(flow.TableGroupRules)
	} else {
		priority = priorityFirewall
		floods.In(flow.TableIngress, priorityFirewallStateless).Do(setZone, toFirewall)
	}
	ip.In(flow.TableEgress, priority).Do(v.policies.track(v.zone, setZone)...)
	ip.In(flow.TableIngress, priority).Do(v.policies.track(v.zone, setZone, reg.Ingress.Load())...)
	// A neighbour's egress stage has looked the packet up in this zone, and a second lookup would cost a pass.
	ip.In(flow.TableIngress, priority+1).If(reg.Egress).TrackedIn(v.zone).After(v.policies.await(setZone, reg.Ingress.Load())...).Goto(flow.TableGroupRules)
}

func dropAll(port rule.Draft, priority uint16) {
	port.In(flow.TableEgress, priority).Drop()
	port.In(flow.TableIngress, priority).Drop()
}

// The states of packets that go the way of their connection's first one, and of the others.
var (
	original = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv | flow.CTRpl}
	reverse  = flow.Masked32{Value: flow.CTTrk | flow.CTRpl, Mask: flow.CTTrk | flow.CTInv | flow.CTRpl}
)

// sides narrow a rule to the packets of a VM that lists of one direction are about: the requests that
// it sends (egress) or receives (ingress), and the replies the other way.
func sides(packets rule.Draft, outbound bool) (requests, replies rule.Draft) {
	ip := packets.IP()
	if outbound {
		return ip.If(reg.NotIngress).State(original), ip.If(reg.AnyIngress).State(reverse)
	}
	return ip.If(reg.AnyIngress).State(original), ip.If(reg.NotIngress).State(reverse)
}
