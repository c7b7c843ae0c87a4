package tenant

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "tenant"

// New makes the handler. It has an owner for each node, for each tunnel network on a worker, and for each
// port.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{
		handlers.For(network), handlers.For(sources), handlers.For(worker), shared.ForTunnelWorkers(networkOnWorker), handlers.For(port),
	}}
}

// network reports what a tunnel network is missing, once for all its ports.
func network(db state.View, n *model.Network, give handlers.Give) {
	if t := handlers.TunnelOf(db, n.ID); t.Problem != nil {
		give.Emit(handlers.OwnerOf(Name, "network", n.ID), flow.Set{}, t.Problem)
	}
}
