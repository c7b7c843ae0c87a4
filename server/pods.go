package server

import (
	"maps"
	"slices"
	"sync"
	"time"

	"kvnet/handlers/all"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const (
	// peerTimeout is how long a pod waits for the switches of other nodes.
	peerTimeout = 2 * time.Second
	// abandonedAfter is when the plugin has certainly stopped waiting.
	abandonedAfter = time.Minute
)

// ruleProgress says how far rules have come. *reconcile.Engine implements it.
type ruleProgress interface {
	HasPlannedFor(func(state.Snapshot) bool) bool
	HasConfirmed(model.DPID, func(flow.Owner) bool) bool
}

// podDecision is kubernetes.Watcher.IPOf.
type podDecision func(*model.Interface) (response string, port *model.Port, known bool)

// podResponder holds the addresses of a pod back until its port works. Unlike a guest, a container sends at once.
type podResponder struct {
	db     *state.DB
	rules  ruleProgress
	decide podDecision

	mu    sync.Mutex
	waits map[string]peerWait // by the key of the interface
}

// peerWait begins when the pod's own switch has confirmed the port.
type peerWait struct {
	began    time.Time
	switches []model.DPID
}

func newPodResponder(db *state.DB, rules ruleProgress, decide podDecision) *podResponder {
	return &podResponder{db: db, rules: rules, decide: decide, waits: map[string]peerWait{}}
}

// respond is hosts.Config.IPOf.
func (r *podResponder) respond(i *model.Interface) (response string, known bool) {
	response, port, known := r.decide(i)
	if port == nil {
		return response, known
	}
	db := r.db.Snapshot()
	wait, waiting := r.takeWait(i)
	if !waiting {
		if !r.isInstalled(i, port) {
			return "", false
		}
		wait = peerWait{time.Now(), peerSwitches(db.View, port.NetworkID)}
	}
	wait.switches = slices.DeleteFunc(wait.switches, func(d model.DPID) bool {
		// Any owner may matter: the first port on a node also brings the rules of its network and its router.
		sw := db.Switch(d)
		return sw == nil || !sw.Connected || r.rules.HasConfirmed(d, func(flow.Owner) bool { return true })
	})
	if len(wait.switches) == 0 || time.Since(wait.began) >= peerTimeout {
		return response, true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waits[i.Key()] = wait
	return "", false
}

func (r *podResponder) takeWait(i *model.Interface) (peerWait, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.waits, func(_ string, w peerWait) bool { return time.Since(w.began) > abandonedAfter })
	wait, ok := r.waits[i.Key()]
	delete(r.waits, i.Key())
	return wait, ok
}

// isInstalled reports whether the switch of an interface has the rules that bind a port to it.
func (r *podResponder) isInstalled(i *model.Interface, p *model.Port) bool {
	isBound := func(db state.Snapshot) bool {
		st := db.PortStatus(p)
		return db.Revision() >= p.Modified && st != nil && st.NetworkID == p.NetworkID && st.Interface == i.Name && db.SwitchPort(i.DPID, i.Name) != nil
	}
	return r.rules.HasPlannedFor(isBound) && r.rules.HasConfirmed(i.DPID, all.OwnersOf(model.KindPort, p.Key()))
}

// peerSwitches returns those of a network's gateways, and of the nodes with ports in it or behind its routers.
func peerSwitches(db state.View, network string) (switches []model.DPID) {
	networks := []string{network}
	nodes := map[*model.Node]bool{}
	for router := range db.RoutersByInternal(network) {
		networks = append(networks, router.Internal...)
		if st := db.RouterStatus(router.Name); st != nil {
			nodes[db.Node(st.Gateway)] = true
		}
	}
	for _, id := range dedup.List(networks) {
		for p := range db.PortsByNetwork(id) {
			nodes[db.NodeByIntegration(p.DeviceID)] = true
		}
	}
	delete(nodes, nil)
	for n := range nodes {
		switches = append(switches, state.NodeBridges(n)...)
	}
	return switches
}
