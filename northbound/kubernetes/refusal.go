package kubernetes

import (
	"maps"
	"sync"
	"time"

	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/vmport"
	"kvnet/southbound/externalids"
)

// RefusalOf returns why an interface of a launcher pod must not be attached on a node, or "". It also tells the VM, by an
// event. The other arguments and known are those of MACOf.
func (w *Watcher) RefusalOf(node, namespace, id string) (reason string, known bool) {
	a := w.now.Load()
	if a == nil || a.session == nil || !a.session.gate.isOpen() || !a.session.inputs.Latest().Listed(source.Machines, source.Instances, source.NetworkDefinitions) {
		return "", !mayLoseUplink(w.c.DB.Snapshot().View, node, id)
	}
	if a.session.isOrdinaryPod(id) {
		return externalids.NotALauncher, true
	}
	f := vmport.CheckMigration(a.session.inputs.Latest(), node, namespace, id)
	if f == nil {
		return "", true
	}
	e := eventAbout(f.Object, reasonNotAsWanted, sentence(f.Err))
	if a.session.refusals.isDue(e) {
		a.session.events.Add(e)
	}
	return e.Text, true
}

// mayLoseUplink reports whether the stored port of an interface has an uplink that a node lacks. Only Kubernetes knows whether
// its VM still runs, or starts anew.
func mayLoseUplink(db state.View, node, id string) bool {
	for p := range db.PortsByInterface(id) {
		if diagnosis.LostUplink(db, db.Network(p.NetworkID), db.NodeByIntegration(p.DeviceID), db.Node(node)) != "" {
			return true
		}
	}
	return false
}

// recentRefusals keeps the kubelet's retries from using up the events that a VM may get.
type recentRefusals struct {
	mu   sync.Mutex
	sent map[kubeevent.Event]time.Time
}

const refusalInterval = 2 * time.Minute

// isDue reports whether an event has not been sent lately, and notes that it is now.
func (r *recentRefusals) isDue(e kubeevent.Event) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.sent, func(_ kubeevent.Event, at time.Time) bool { return time.Since(at) >= refusalInterval })
	if _, recent := r.sent[e]; recent {
		return false
	}
	r.sent[e] = time.Now()
	return true
}
