package pipeline

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "pipeline"

// New makes the handler of the base rules of the bridges of each node. They don't depend on the
// node's state, so they stay when it becomes INCOMPLETE and when a server starts (row P-1 of
// docs/develop/deviations.md).
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.For(node)}}
}

func node(db state.View, n *model.Node, give handlers.Give) {
	var set flow.Set
	var waiting []*model.Problem
	switch {
	case n.HasRole() && n.IntegrationDPID() == 0:
		waiting = waitfor.All(waitfor.IntegrationBridge(n.Hostname))
	case n.IsGateway():
		set.Rules = handlers.On(n.GatewayDPID(), gatewayRules...)
	}
	if n.IsDedicatedGateway() {
		set.Rules = append(set.Rules, physicalBridges(n)...)
	}
	for _, s := range handlers.SwitchesOn(db, n.Hostname) {
		set.Rules = append(set.Rules, handlers.On(s.DPID, stages(s, db.Policy(), handlers.PhysicalNetworksOf(db, n.Hostname))...)...)
	}
	give.Emit(handlers.OwnerOf(name, n.Hostname), set, waiting...)
	handlers.IfIPv6(db, n, give, gatewayIPv6)
}

// gatewayIPv6 repeats the base rules for IP on a gateway with a dual-stack router.
func gatewayIPv6(db state.View, n *model.Node, give handlers.Give) {
	if n.IsGateway() && n.IntegrationDPID() != 0 && handlers.HostsRouters(db, n.Hostname) {
		rules := slices.DeleteFunc(handlers.On(n.GatewayDPID(), gatewayRules...), func(r flow.Rule) bool { return r.Match.EthType == 0 })
		give(handlers.OwnerOf(name, n.Hostname), flow.Set{Rules: rules}, nil)
	}
}

// gatewayRules are Flow-GW-1 to Flow-GW-10. Those from Flow-GW-5 on are kvnet's own: what the
// tables of balancers don't take goes on as if they weren't there.
var gatewayRules = []flow.Rule{
	{Table: flow.TableStatInbound, Goto: flow.TableGwMembers},
	{Table: flow.TableGwTTL, Goto: flow.TableGwHairpin},
	{Table: flow.TableGwTTL, Priority: flow.PriorityFallback, Match: flow.Match{EthType: flow.EthTypeIPv4}, Actions: []flow.Action{flow.DecTTL{}}, Goto: flow.TableGwRoutes},
	{Table: flow.TableGwTTL, Priority: flow.PriorityGeneral, Match: handlers.Expired(flow.Match{})[0]},
	{Table: flow.TableGwTTL, Priority: flow.PriorityGeneral, Match: handlers.Expired(flow.Match{})[1]},
	{Table: flow.TableGwRoutes, Goto: flow.TableGwHairpin},
	{Table: flow.TableGwHairpin, Goto: flow.TableGwMembers},
	{Table: flow.TableGwMembers, Goto: flow.TableGwEntry},
	{Table: flow.TableGwEntry, Goto: flow.TableGwDrop},
	// Flow-GW-10. The next table trusts a router's MAC as the source. A packet that arrives with it
	// is forged, or another gateway has translated it already.
	{Table: flow.TableGwEntry, Priority: flow.PriorityUnknown, Match: flow.Match{EthType: flow.EthTypeIPv4}, Goto: flow.TableDrops},
	{Table: flow.TableGwDrop, Goto: flow.TableDrops},
	{Table: flow.TableGwResumed, Actions: []flow.Action{flow.Resubmit{Table: flow.TableGwEntry}}},
	{
		Table: flow.TableGwSNATPort, Match: flow.Match{CTState: flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv}},
		Actions: []flow.Action{flow.Resubmit{Table: flow.TableGwTracked}},
	},
	{Table: flow.TableForwarding, Priority: flow.PriorityLow, Actions: []flow.Action{flow.Output{Port: flow.Normal}}},
}

// physicalBridges are Flow-P: each physical bridge that the node names is an
// ordinary switch. The node's other bridges never become one by being named
// twice.
func physicalBridges(n *model.Node) (rules []flow.Rule) {
	done := map[model.DPID]bool{0: true, n.IntegrationDPID(): true, n.TunnelDPID(): true}
	for _, p := range n.PhysIntfs {
		d, _ := p.PhysBridge.DPID()
		if done[d] {
			continue
		}
		done[d] = true
		rules = append(rules, flow.Rule{
			Switch: d, Table: flow.TableStatInbound, Priority: flow.PriorityLow,
			Actions: []flow.Action{flow.Output{Port: flow.Normal}},
		})
	}
	return rules
}
