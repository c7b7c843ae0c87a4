package agents

import (
	"kvnet/agentapi"
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// respondOn returns the bridges that may get rules for a node's agent. A gateway's counts before a router fails over to it.
func respondOn(db state.View, n *model.Node) (r agentapi.Respond) {
	for _, s := range handlers.SwitchesOn(db, n.Hostname) {
		r.VMBridges = append(r.VMBridges, s.Name)
	}
	if n.IsGateway() {
		r.RouterBridges = []string{n.GatewayBridge()}
	}
	if handlers.FragmentsForPeers(db, n.Hostname) {
		r.RouterBridges = append(r.RouterBridges, model.BridgeTunnel)
	}
	return r
}
