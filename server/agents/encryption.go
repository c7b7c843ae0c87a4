package agents

import (
	"net/netip"

	"kvnet/agentapi"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// encryptionOf adds the cluster's step and peers to what this server's flags say.
func encryptionOf(db state.View, e agentapi.Encryption) agentapi.Encryption {
	cluster := db.Policy().TunnelEncryption()
	if !e.Enabled && cluster.Step == model.EncryptionOff {
		return agentapi.Encryption{}
	}
	e.Step = cluster.Step
	e.ProbeMTU = cluster.ProbeMTU
	e.Peers = map[netip.Addr]string{}
	for n, reported := range decide.EncryptionPeers(db) {
		// The node may have replaced the key that the backup has. Agents that get none keep the one that they know.
		if st := db.NodeStatus(n.Hostname); st != nil && st.Unconfirmed {
			reported.PublicKey = ""
		}
		if e.Peers[n.DataIP] == "" { // a second node with that address must not erase the key
			e.Peers[n.DataIP] = reported.PublicKey
		}
	}
	return e
}
