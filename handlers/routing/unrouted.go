package routing

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// unrouted counts on workers what they would send to the gateway of a router that has none.
func unrouted(db state.View, r *model.Router, out *rule.Output) {
	if hasGateway.Of(db, r.Name) {
		return
	}
	table := handlers.RoutingTableOf(db, r.Name)
	set := out.Owner(db, name, r.Name, "unrouted")
	set.OmitIfEmpty = true
	for _, s := range table.Internal {
		if !s.Tunnel || table.MAC.IsZero() {
			continue
		}
		segment := handlers.TunnelSegment(handlers.TunnelOf(db, s.ID).Segment)
		workers := set.On(shared.Bridges(handlers.EndpointsOf(db, s.ID))...)
		toRouter := workers.In(flow.TableForward, flow.PriorityFallback).Registers(segment.Exactly()).ToMAC(table.MAC)
		toRouter.After(handlers.AdmittedBy(table.MAC).Load()).Goto(flow.TableDrops)
		workers.Add(handlers.CountUnrouted(db.Family(), table.MAC))
	}
	set.Distinct()
}

var hasGateway = state.NewFact(func(db state.View, router string) bool {
	return handlers.SiteOf(db, router).Hostname != ""
})
