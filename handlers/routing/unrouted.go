package routing

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// unrouted counts on workers what they would send to the gateway of a router that has none.
func unrouted(db state.View, r *model.Router, give handlers.Give) {
	if hasGateway.Of(db, r.Name) {
		return
	}
	table := handlers.RoutingTableOf(db, r.Name)
	var rules []flow.Rule
	for _, s := range table.Internal {
		if !s.Tunnel || table.MAC.IsZero() {
			continue
		}
		segment := handlers.TunnelSegment(handlers.TunnelOf(db, s.ID).Segment)
		drop := flow.Rule{
			Table: flow.TableForward, Priority: flow.PriorityFallback, Match: flow.Match{Registers: segment.Exactly(), EthDst: table.MAC},
			Actions: []flow.Action{handlers.AdmittedBy(table.MAC).Load()}, Goto: flow.TableDrops,
		}
		for _, e := range handlers.EndpointsOf(db, s.ID) {
			rules = handlers.AppendOn(rules, e.DPID, drop, handlers.CountUnrouted(db.Family(), table.MAC))
		}
	}
	if len(rules) > 0 {
		give(handlers.OwnerOf(name, r.Name, "unrouted"), flow.Set{Rules: distinct(rules)}, nil)
	}
}

var hasGateway = state.NewFact(func(db state.View, router string) bool {
	return handlers.SiteOf(db, router).Hostname != ""
})
