package securitygroup

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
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

// priorityWithoutGroups is for what passes flow.TableGroupRules whatever a port's groups say. It is below all lists.
const priorityWithoutGroups = flow.PriorityGeneral

// Priorities in flow.TableGroupRules above all lists.
const (
	priorityUnlogged = 62000 + iota
	priorityBypassGroups
	priorityDivert
	priorityForeignProbe
)

// node computes what each bridge of a worker needs besides the rules for its ports.
func node(db state.View, n *model.Node, out *rule.Output) {
	if _, on := policyOf(db); !on {
		return
	}
	set := out.Owner(db, name, "node", n.Hostname)
	for _, s := range handlers.SwitchesOn(db, n.Hostname) {
		bridge := set.On(s.DPID)
		stages(bridge)
		dropForeignProbes(bridge)
		connections(bridge)
		records(bridge, handlers.ConntrackHelpersOn(db, n.Hostname))
		if db.Family() == model.IPv4 { // only dual-stack networks track floods of IPv6
			trackFloods(bridge)
		}
	}
}

// trackFloods tracks a flood once for all receivers, because the kernel bounds the recirculations of a packet.
func trackFloods(floods rule.Draft) {
	floods.In(flow.TableFloodTrack, flow.PriorityGeneral).IP().Do(flow.CT{Zone: flow.ZoneEmpty, Table: flow.TableFlood})
}

// stages let ARP and RARP pass, and drop what no rule allows.
func stages(bridge rule.Draft) {
	bridge.In(flow.TableGroupRules, 0).Goto(flow.TableDrops)
	unbound := bridge.Subject(uint64(handlers.UnboundPorts))
	unbound.In(flow.TableIngress, priorityStateless).IP().Goto(flow.TableGroupRules)
	unbound.In(flow.TableIngress, priorityOther).Drop()
	for _, ethType := range []uint16{flow.EthTypeARP, flow.EthTypeRARP} {
		bypassEgress(bridge.EthType(ethType))
		bypassIngress(bridge.EthType(ethType))
	}
}

// dropForeignProbes keeps a probe of connection recovery from the VMs that do not have its connection. A gateway sends it
// to all VMs of a router, and whichever acknowledges it gets the connection.
func dropForeignProbes(bridge rule.Draft) {
	bridge.In(flow.TableGroupRules, priorityForeignProbe).If(reg.AnyIngress).Not(flow.CTEst).Midstream().TTL(handlers.RecoveryProbeTTL).Drop()
}

func bypassEgress(packets rule.Draft) {
	packets.In(flow.TableEgress, priorityBypass).Goto(flow.TableForward)
}

func bypassIngress(packets rule.Draft) {
	packets.In(flow.TableIngress, priorityBypass).Goto(flow.TableOutput)
}

// bypassGroups is bypassIngress for what must pass the firewall policies first.
func bypassGroups(packets rule.Draft) {
	packets.In(flow.TableGroupRules, priorityBypassGroups).If(reg.AnyIngress).State(known).Goto(flow.TableOutput)
}
