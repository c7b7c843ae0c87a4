package hosts

import (
	"cmp"
	"slices"

	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/vswitch"
)

// withholdPlaintextTunnels removes from a host's bridges the tunnel ports that it would not encrypt, from the step send on.
// That covers hosts without an agent, the userspace datapath, and a UDP port that the agent has yet to learn.
func withholdPlaintextTunnels(want []bridges.Bridge, cluster model.Encryption, h vswitch.Host) {
	if !cluster.Enabled || cluster.Step < model.EncryptionSend {
		return
	}
	report := h.Agent.Encryption
	// At the step send, a node that still sends plaintext is only late.
	encrypts := h.Datapath != "netdev" && (cluster.Step == model.EncryptionSend || report.Step >= model.EncryptionSend)
	for i := range want {
		want[i].Ports = slices.DeleteFunc(want[i].Ports, func(p bridges.Port) bool {
			number := cmp.Or(p.UDPPort, bridges.UDPPorts{}.Of(p.Type))
			return p.IsTunnel() && (!encrypts || !slices.Contains(report.TunnelPorts, number))
		})
	}
}

// changesEncryption reports whether withholdPlaintextTunnels may have another result for a host's new report.
func changesEncryption(old, now vswitch.Host) bool {
	before := old.Agent.Encryption
	after := now.Agent.Encryption
	return before.Step != after.Step || !slices.Equal(before.TunnelPorts, after.TunnelPorts) || after.PublicKey != "" && old.Datapath != now.Datapath
}
