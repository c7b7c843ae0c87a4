package plain

import (
	"maps"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// toTunnelBridge sends the frames of local VMs to br-tun, and no others.
var toTunnelBridge = resubmit(flow.TableUplink)

func toPort(mac model.MAC) []flow.Action {
	return []flow.Action{handlers.SubjectOf(mac).Load(), resubmit(flow.TableOutput)}
}

// integrationBridge returns the rules that are equal on each br-int. They skip port security, services and security groups.
func (s segment) integrationBridge() []flow.Rule {
	rarp := s.match()
	rarp.EthType = flow.EthTypeRARP
	return []flow.Rule{
		{Table: flow.TablePortSecurity, Priority: priorityNetwork, Match: s.match(), Goto: flow.TableForward},
		// A migration target waits for RARP there.
		{Table: flow.TablePortSecurity, Priority: priorityClass, Match: rarp, Goto: flow.TableServices},
		rule(flow.TableForward, priorityNetwork, s.match()),
		rule(flow.TableForward, priorityClass, with(s.match(), handlers.RegOrigin, 0), learnAt(handlers.LocationRemote, deliver...)...),
		s.refresh(handlers.LocationRemote),
	}
}

// floodLists returns the rules of each br-int that list its ports: for floods, and for MACs on other workers.
func (s segment) floodLists(members []member) (rules []flow.Rule) {
	local := map[model.DPID][]member{}
	for _, m := range members {
		for _, a := range m.attachments {
			local[a.DPID] = append(local[a.DPID], m)
		}
	}
	for _, bridge := range slices.Sorted(maps.Keys(local)) {
		all := []flow.Action{resubmit(flow.TableFloodLimit), toTunnelBridge, markFlooded}
		remote := []flow.Action{toTunnelBridge, markFlooded}
		for _, m := range local[bridge] {
			all = append(all, toPort(m.mac)...)
			if m.isMigrating() {
				remote = append(remote, toPort(m.mac)...)
			}
		}
		rules = handlers.AppendOn(rules, bridge, s.flood(all...), s.deliverTo(handlers.LocationRemote, remote...))
	}
	return rules
}

// port makes each interface of a port a location. A quarantined port gets none, so it neither sends nor receives.
func port(db state.View, p *model.Port, give handlers.Give) {
	if !handlers.IsPlain(db, p.NetworkID) {
		return
	}
	attachments, _ := handlers.AllAttachments(db, p)
	output := toPort(p.MAC)
	if (member{p.MAC, attachments}).isMigrating() {
		output = slices.Insert(output, 0, toTunnelBridge)
	}
	policy := db.QuarantinedBy(p)
	var rules []flow.Rule
	for _, a := range attachments {
		s := segment{a.Segment}
		sent := handlers.SubjectOf(p.MAC).Match(s.match())
		if policy != "" {
			counted := rule(flow.TableForward, prioritySender, sent, handlers.Load(handlers.RegDirection, handlers.DirectionDeniedEgress))
			counted.Goto = flow.TableDrops
			rules = handlers.AppendOn(rules, a.DPID, counted)
			continue
		}
		location := handlers.PlainLocationOf(db, p, a.Worker)
		rules = handlers.AppendOn(rules, a.DPID,
			rule(flow.TableForward, prioritySender, sent, learnAt(location, deliver...)...),
			s.refresh(location),
			s.deliverTo(location, output...),
			rule(flow.TableFloodLimit, prioritySender, sent, flow.Meter{ID: location, Packets: model.MaxFloodRate}))
	}
	var missing *model.Problem
	if policy != "" && db.FirewallPolicy(policy) == nil {
		missing = model.NotFound(model.KindFirewallPolicy, policy)
	}
	give.Emit(handlers.OwnerOf(name, "port", p.Key()), flow.Set{Rules: rules}, missing)
}
