package diagnosis

import (
	"cmp"
	"slices"
	"sync"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

// Uncontrolled says why the leader's rules don't reach a switch; empty: they do. A nil switch has
// never been connected.
func Uncontrolled(sw *model.Switch) string {
	switch {
	case sw == nil || !sw.Connected:
		return "the switch is not connected"
	case sw.Silent:
		return "the switch does not respond"
	case sw.Foreign || sw.Role != model.RoleMaster:
		return cmp.Or(sw.LastError, "the switch has another master")
	}
	return ""
}

// AskAdministrator is what a team can do about a node's fault.
const AskAdministrator = "the cluster's administrator must repair the node"

// SwitchDown reports whether a node has lost the switch of its VMs. The stored state comes first, because a new leader
// has no connections yet.
func SwitchDown(db state.View, hostname string) bool {
	if !nodeLost.Of(db, hostname) {
		return false
	}
	sw := db.Switch(db.Node(hostname).IntegrationDPID())
	return sw == nil || !sw.Connected
}

// nodeLost spares a node's VMs the other changes of its status.
var nodeLost = state.NewFact(func(db state.View, hostname string) bool {
	st := db.NodeStatus(hostname)
	return st != nil && st.State == model.NodeIncomplete && !st.Operable()
})

// Learned reports whether a switch writes rules into a table by itself.
func Learned(table uint8) bool {
	switch table {
	case flow.TableGwAffinity, flow.TableGwLearned, flow.TableLearned, flow.TableMigrated, flow.TableRunning, flow.TableDrops, flow.TableDNSLease, flow.TableAgentLease,
		flow.TableLogFilter, flow.TablePlainMACs, flow.TablePlainMoved:
		return true
	}
	return false
}

// SwitchName names a switch by bridge and node, or by its address if it belongs to no node.
func SwitchName(db state.Snapshot, bridges map[model.DPID]handlers.Bridge, d model.DPID) string {
	if b, ok := bridges[d]; ok {
		return b.String()
	}
	if sw := db.Switch(d); sw != nil && sw.Address != "" {
		return "the switch at " + sw.Address
	}
	return "a removed bridge"
}

// NameSwitches rewrites the reconciler's problems about switches, which it knows only by datapath id.
func NameSwitches(db state.Snapshot, problems []reconcile.OwnerProblem) []reconcile.OwnerProblem {
	bridges := sync.OnceValue(func() map[model.DPID]handlers.Bridge { return handlers.Bridges(db.View) })
	out := slices.Clone(problems)
	for i, w := range out {
		if w.Problem.Cause.Kind != model.KindSwitch {
			continue
		}
		p := *w.Problem
		d, _ := model.DeviceID(p.Cause.Key).DPID()
		switch name := SwitchName(db, bridges(), d); p.Code {
		case model.CodeSwitchOffline:
			p.Message = name + " to reconnect"
		case model.CodeNoSwitchPort:
			p.Message = "port " + p.Field + " on " + name
		}
		out[i].Problem = &p
	}
	return out
}
