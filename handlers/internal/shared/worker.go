package shared

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
)

// ForTunnelWorkers computes f for each tunnel network on each worker with a port of it. A function for a whole worker
// would run again for the changes of all its networks, and one for a whole network would be a long step of the planner.
func ForTunnelWorkers(f func(db state.View, network, worker string, out *rule.Output)) handlers.Each {
	return rule.ForSubjects(tunnelWorkers, func(db state.View, s state.Subject, out *rule.Output) {
		f(db, s.Key, s.Part.(string), out)
	})
}

var tunnelWorkers = state.DerivedParts(model.KindNetwork, func(db state.View, network string) []string {
	if handlers.TunnelOf(db, network) == (handlers.Tunnel{}) {
		return nil
	}
	switches := handlers.SwitchesOf(db, network)
	workers := make([]string, len(switches))
	for i, s := range switches {
		workers[i] = s.Worker
	}
	return slices.Compact(workers)
})
