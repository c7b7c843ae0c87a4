package decide

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// RunsAt reports whether a port is bound on a worker's br-int, and nothing suggests that its VM runs elsewhere.
// The binding alone does not show that: it may be from a backup, to a stale interface, or ahead of a migration.
func RunsAt(db state.Snapshot, mac model.MAC, bridge model.DPID) bool {
	p := db.Port(mac)
	if p == nil {
		return false
	}
	st := db.PortStatus(p)
	if st == nil {
		return false
	}
	n := db.NodeByIntegration(st.DeviceID)
	if n == nil || n.IntegrationDPID() != bridge || isUnconfirmed(db, n) {
		return false
	}
	if p.DeviceID != st.DeviceID && mayRunAsNamed(db, p) {
		return false
	}
	plugs := slices.Collect(plugsOf(db, p))
	for _, target := range st.Targets {
		plugs = append(plugs, unseen(db, target)...)
	}
	isBinding := func(x plug) bool { return x.works && x.DeviceID == st.DeviceID && x.Interface == st.Interface }
	isElsewhere := func(x plug) bool { return x.works && x.DeviceID != st.DeviceID }
	return slices.ContainsFunc(plugs, isBinding) && !slices.ContainsFunc(plugs, isElsewhere)
}

// mayRunAsNamed reports whether a port's DeviceID may be right although its binding differs. Kubernetes keeps it up to date.
// A REST client need not, so its word counts only if that worker may have an interface that names no VM.
func mayRunAsNamed(db state.Snapshot, p *model.Port) bool {
	if p.Origin != (model.Origin{}) {
		return true
	}
	n := db.NodeByIntegration(p.DeviceID)
	if n == nil {
		return false
	}
	st := statusOrZero(db.NodeStatus(n.Hostname))
	return !st.InterfacesKnown || st.Unconfirmed || slices.ContainsFunc(st.Unbound, model.UnboundInterface.Anonymous)
}
