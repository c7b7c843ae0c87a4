package securitygroup

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Priorities in flow.TableEgress and flow.TableIngress, from low to high.
const (
	priorityOther     = flow.PriorityGeneral // a port with groups has no other protocols
	priorityTrack     = flow.PrioritySpecific
	priorityStateless = flow.PrioritySpecific + 1
	// The next three are for ports with firewall policies.
	priorityFailClosed        = flow.PrioritySpecific + 50
	priorityFirewall          = priorityFailClosed + 1
	priorityFirewallStateless = priorityFailClosed + 2
	priorityBypass            = flow.PriorityException
)

// Priorities in flow.TableGroupRules above all lists.
const (
	priorityUnlogged = 62000 + iota
	priorityBypassGroups
)

// node computes what each bridge of a worker needs besides the rules for its ports.
func node(db state.View, n *model.Node, give handlers.Give) {
	if _, on := policyOf(db); !on {
		return
	}
	var set flow.Set
	for _, s := range handlers.SwitchesOn(db, n.Hostname) {
		set.Rules = append(set.Rules, handlers.On(s.DPID, slices.Concat(stages(), connections(), records(db.Policy().UsesHelpers()))...)...)
		if db.Family() == model.IPv4 { // only dual-stack networks track floods of IPv6
			set.Rules = handlers.AppendOn(set.Rules, s.DPID, append(resumed(s), trackFloods(ipv4))...)
		}
	}
	give(handlers.OwnerOf(name, "node", n.Hostname), set, nil)
}

// trackFloods tracks a flood once for all receivers, because the kernel bounds the recirculations of a packet.
func trackFloods(m flow.Match) flow.Rule {
	return flow.Rule{Table: flow.TableFloodTrack, Priority: flow.PriorityGeneral, Match: m, Actions: []flow.Action{flow.CT{Zone: flow.ZoneEmpty, Table: flow.TableFlood}}}
}

// stages let ARP and RARP pass, and drop what no rule allows.
func stages() []flow.Rule {
	rules := []flow.Rule{
		{Table: flow.TableGroupRules, Goto: flow.TableDrops},
		{Table: flow.TableIngress, Priority: priorityStateless, Match: handlers.UnboundPorts.Match(ipv4), Goto: flow.TableGroupRules},
		{Table: flow.TableIngress, Priority: priorityOther, Match: handlers.UnboundPorts.Match(flow.Match{})},
	}
	for _, ethType := range []uint16{flow.EthTypeARP, flow.EthTypeRARP} {
		rules = append(rules, bypassEgress(flow.Match{EthType: ethType}), bypassIngress(flow.Match{EthType: ethType}))
	}
	return rules
}

var ipv4 = flow.Match{EthType: flow.EthTypeIPv4}

func bypassEgress(m flow.Match) flow.Rule {
	return flow.Rule{Table: flow.TableEgress, Priority: priorityBypass, Match: m, Goto: flow.TableForward}
}

func bypassIngress(m flow.Match) flow.Rule {
	return flow.Rule{Table: flow.TableIngress, Priority: priorityBypass, Match: m, Goto: flow.TableOutput}
}

// bypassGroups is bypassIngress for what must pass the firewall policies first.
func bypassGroups(m flow.Match) flow.Rule {
	m.Registers = m.Registers.And(handlers.RegDirection, handlers.DirectionIngress, handlers.DirectionIngress)
	return flow.Rule{Table: flow.TableGroupRules, Priority: priorityBypassGroups, Match: m, Goto: flow.TableOutput}
}

// resumed take over the packets that are in conntrack while an upgrade replaces the rules of 5e669ac. They
// come back in flow.TableACLRules, with metadata 1 from their sender or 2 for their receiver, and start over.
// On a tenant bridge the latter have lost their input port.
func resumed(s handlers.Switch) []flow.Rule {
	rules := []flow.Rule{{Table: flow.TableACLRules, Actions: []flow.Action{handlers.NoPort.Load(), flow.Resubmit{Table: flow.TableClassify}}}}
	if s.Tenant != 0 {
		const forReceiver handlers.Subject = 2
		rules = append(rules, flow.Rule{
			Table: flow.TableACLRules, Priority: flow.PriorityGeneral, Match: forReceiver.Match(flow.Match{}),
			Actions: []flow.Action{handlers.TunnelSegment(s.Tenant).Load()}, Goto: flow.TableForward,
		})
	}
	return rules
}
