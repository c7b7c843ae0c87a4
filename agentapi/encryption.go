package agentapi

import (
	"net/netip"

	"kvnet/model"
)

// DefaultWireGuardPort is the default of Encryption.Port.
const DefaultWireGuardPort = 8186

// Encryption tells an agent how to encrypt tunnels. It is zero while that is off.
type Encryption struct {
	// Enabled and Port are the flags of the server that responds, which a restore does not change.
	Enabled bool                 `json:"enabled,omitempty"`
	Port    uint16               `json:"port,omitempty"`
	Step    model.EncryptionStep `json:"step,omitempty"`
	// ProbeMTU asks for probes with the size of a VM's packet of that many bytes. It is 0 for none.
	ProbeMTU int32 `json:"probeMtu,omitempty"`
	// Peers has the public key of each node with tunnels by its dataIp, or "" while that is unknown. It includes the agent's node.
	Peers map[netip.Addr]string `json:"peers,omitempty"`
}
