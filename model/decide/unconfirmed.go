package decide

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// Unconfirmed decides NodeStatus.Unconfirmed. It ends when the node's OVSDB has been read, and the stored port bindings agree with it.
func Unconfirmed(db state.Snapshot, n *model.Node) bool {
	if !isUnconfirmed(db, n) {
		return false
	}
	wasRead := false
	for i := range db.InterfacesByHost(n.Hostname) {
		wasRead = true
		if _, pending := bindingOf(db, n, i); pending {
			return true
		}
	}
	return !wasRead || hasStaleBinding(db, n)
}

// isUnconfirmed returns what is stored. The node may be nil.
func isUnconfirmed(db state.Snapshot, n *model.Node) bool {
	if n == nil {
		return false
	}
	st := db.NodeStatus(n.Hostname)
	return st != nil && st.Unconfirmed
}

// hasStaleBinding reports whether a port is bound to an interface of a node that no longer names its VM.
func hasStaleBinding(db state.Snapshot, n *model.Node) bool {
	for key := range db.PortStatusesByDevice(n.IntegrationDPID()) {
		p := db.PortByKey(key)
		if p == nil || db.PortStatus(p) == nil {
			continue
		}
		observed := slices.Collect(plugsOf(db, p))
		for _, stored := range db.PortStatus(p).Plugs() {
			isObserved := slices.ContainsFunc(observed, func(x plug) bool { return x.Plug == stored })
			if stored.DeviceID == n.IntegrationBridge && stored.Interface != "" && !isObserved {
				return true
			}
		}
	}
	return false
}

// hasLeft reports whether only a backup says that a VM is on a worker, while Kubernetes or another host says that it is elsewhere.
func hasLeft(db state.Snapshot, p *model.Port, worker model.DeviceID) bool {
	if !isUnconfirmed(db, db.NodeByIntegration(worker)) {
		return false
	}
	if p.Origin != (model.Origin{}) && p.DeviceID != "" {
		return p.DeviceID != worker
	}
	for x := range plugsOf(db, p) {
		if x.works && x.DeviceID != worker {
			return true
		}
	}
	return false
}
