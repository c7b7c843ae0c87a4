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

// ChangesEncryptionPeers reports whether a change may alter the nodes or the keys of EncryptionPeers, or whether a key is confirmed.
//
// Deprecated: call EncryptionPeers from a state.Follower with all fields.
func ChangesEncryptionPeers(c model.Change) bool {
	if c.Kind != model.KindNodeStatus {
		return c.Kind == model.KindNode
	}
	old, now := model.OldNew[*model.NodeStatus](c)
	old = statusOrZero(old)
	now = statusOrZero(now)
	return old.Encryption.PublicKey != now.Encryption.PublicKey || old.Unsupported != now.Unsupported || old.Unconfirmed != now.Unconfirmed
}
