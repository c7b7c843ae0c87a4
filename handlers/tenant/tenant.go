package tenant

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
)

// Name is the name of the handler.
const Name = "tenant"

// New makes the handler. It has an owner for each node, for each tunnel network on a worker, and for each
// port.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{
		rule.For(network), rule.For(sources), rule.For(worker), shared.ForTunnelWorkers(networkOnWorker), rule.For(port),
	}}
}

// network reports what a tunnel network is missing, once for all its ports.
func network(db state.View, n *model.Network, out *rule.Output) {
	if t := handlers.TunnelOf(db, n.ID); t.Problem != nil {
		out.Owner(db, Name, "network", n.ID).WaitFor(t.Problem)
	}
}
