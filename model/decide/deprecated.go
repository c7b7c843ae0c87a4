package decide

import (
	"kvnet/model"
	"kvnet/model/state"
)

// CompleteGateways lists the hostnames of the gateways in state COMPLETE.
//
// Deprecated: elections use Gateways, which also knows drained and unresponsive ones.
func CompleteGateways(db state.Snapshot) []string {
	var out []string
	for n := range db.Nodes() {
		if n.IsGateway() && db.NodeState(n.Hostname) == model.NodeComplete {
			out = append(out, n.Hostname)
		}
	}
	return out
}
