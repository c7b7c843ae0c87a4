package feed

import (
	"cmp"
	"maps"
	"net/netip"

	"kvnet/agentapi"
	"kvnet/model"
)

// keepEncryption protects the tunnels from a store that is behind the nodes, as after a restore. The step moves only
// in the direction of the server's flag, and a node's key stays until it has another.
func keepEncryption(e, former agentapi.Encryption, provisional bool) agentapi.Encryption {
	switch {
	case e.Enabled:
		e.Step = max(e.Step, former.Step)
	case provisional:
		e.Step = former.Step
	default:
		e.Step = min(e.Step, former.Step)
	}
	if e.Step == model.EncryptionOff {
		return e
	}
	e.Port = cmp.Or(e.Port, former.Port)
	peers := map[netip.Addr]string{}
	maps.Copy(peers, e.Peers)
	for address, formerKey := range former.Peers {
		if key, exists := peers[address]; provisional {
			peers[address] = cmp.Or(formerKey, key)
		} else if exists {
			peers[address] = cmp.Or(key, formerKey)
		}
	}
	e.Peers = peers
	return e
}
