// Package moves is a server's part in copying conntrack entries during live migrations. It derives moves from port
// bindings, tells their two nodes, relays snapshots between them, and warns of incomplete copies. Nothing is stored.
package moves

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvnet/agentapi"
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/server/agents/tracker"
)

const (
	// linger is how long a move is kept after it has ended.
	linger = time.Minute
	// sweepInterval is the precision of that and of the warnings.
	sweepInterval = time.Second
)

// move is the migration of one port between two nodes.
type move struct {
	id             string
	port           model.MAC
	zone           uint16
	source, target string
	phase          agentapi.MovePhase
	ended          time.Time
	// cause is that of the warning which the port has got for this move.
	cause string
}

// Tracker follows the moves of all ports.
type Tracker struct {
	// Relay has a slot for each move that is not aborted.
	Relay
	db *state.DB

	// These belong to Run.
	byPort   map[model.MAC][]*move
	byNode   map[string]map[string]*move // then by id
	outdated map[string]bool             // nodes whose sections must be computed again
	warned   map[model.MAC]time.Time

	sections *tracker.Tracker[*agentapi.Moves] // by node
}

// New returns a Tracker without moves.
func New(db *state.DB) *Tracker {
	t := &Tracker{
		slots: map[string]*slot{}, usedBy: map[string]int{}, db: db,
		byPort: map[model.MAC][]*move{}, byNode: map[string]map[string]*move{}, outdated: map[string]bool{},
		warned: map[model.MAC]time.Time{},
	}
	t.sections = tracker.New(func(db state.View, node string) (*agentapi.Moves, bool) {
		return sectionOf(db, node, t.byNode[node]), t.byNode[node] != nil
	})
	return t
}

// On returns the moves of a node or nil, and a channel that is closed when they change.
func (t *Tracker) On(node string) (*agentapi.Moves, <-chan struct{}) { return t.sections.Get(node) }

// Run follows the state until ctx ends. It batches no changes, because the last snapshot is urgent.
func (t *Tracker) Run(ctx context.Context) {
	sub, snap := t.db.Subscribe()
	defer sub.Close()
	var changes []model.Change
	for st := range snap.PortStatuses() {
		changes = append(changes, model.Change{Kind: st.Kind(), Key: st.Key(), New: st})
	}
	var sweep <-chan time.Time
	for {
		for _, c := range changes {
			if c.Kind == model.KindPortStatus {
				t.bindingChanged(snap.View, c)
			}
		}
		t.sections.Update(snap.View, changes, slices.Collect(maps.Keys(t.outdated))...)
		clear(t.outdated)
		if sweep == nil && len(t.byPort)+len(t.warned) > 0 {
			sweep = time.After(sweepInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-sub.C():
		case <-sweep:
			sweep = nil
			t.sweep(snap.View)
		}
		snap, changes = sub.Take()
	}
}

func (t *Tracker) bindingChanged(db state.View, c model.Change) {
	old, now := model.OldNew[*model.PortStatus](c)
	var copying []*move
	var boundOn string
	if now != nil && now.Interface != "" {
		if n := db.NodeByIntegration(now.DeviceID); n != nil {
			boundOn = n.Hostname
		}
		if old != nil && old.Interface != "" && old.Life == now.Life { // merged changes can hide that it was a target
			t.begin(db, now, old.DeviceID, now.DeviceID)
		}
		for _, target := range now.Targets {
			copying = append(copying, t.begin(db, now, now.DeviceID, target.DeviceID))
		}
	}
	either := cmp.Or(now, old)
	if either == nil {
		return
	}
	for _, m := range t.byPort[either.MAC] {
		if m.phase != agentapi.MoveCopying || slices.Contains(copying, m) {
			continue
		}
		m.ended = time.Now()
		m.phase = agentapi.MoveArrived
		if m.target != boundOn {
			m.phase = agentapi.MoveAborted
			t.closeSlot(m.id)
		}
		t.outdated[m.source] = true
		t.outdated[m.target] = true
	}
}

// begin returns the copying move between two nodes, or nil if there can be none. It replaces one that has ended.
func (t *Tracker) begin(db state.View, st *model.PortStatus, from, to model.DeviceID) *move {
	if from == to {
		return nil
	}
	source := db.NodeByIntegration(from)
	target := db.NodeByIntegration(to)
	zone := handlers.ZoneOf(db, st.NetworkID)
	if source == nil || target == nil || source == target || zone == 0 {
		return nil
	}
	// With the zone in it, no snapshot reaches another network that the port may join.
	id := fmt.Sprintf("%s-%d-%x-%x", st.MAC, zone, uint64(source.IntegrationDPID()), uint64(target.IntegrationDPID()))
	if i := slices.IndexFunc(t.byPort[st.MAC], func(m *move) bool { return m.id == id }); i >= 0 {
		known := t.byPort[st.MAC][i]
		if known.phase == agentapi.MoveCopying {
			return known
		}
		t.forget(known)
	}
	m := &move{id: id, port: st.MAC, zone: zone, source: source.Hostname, target: target.Hostname, phase: agentapi.MoveCopying}
	t.byPort[m.port] = append(t.byPort[m.port], m)
	for _, node := range []string{m.source, m.target} {
		if t.byNode[node] == nil {
			t.byNode[node] = map[string]*move{}
		}
		t.byNode[node][id] = m
		t.outdated[node] = true
	}
	t.openSlot(id, m.source, m.target)
	return m
}

func (t *Tracker) forget(m *move) {
	t.closeSlot(m.id)
	t.byPort[m.port] = slices.DeleteFunc(t.byPort[m.port], func(other *move) bool { return other == m })
	if len(t.byPort[m.port]) == 0 {
		delete(t.byPort, m.port)
	}
	for _, node := range []string{m.source, m.target} {
		delete(t.byNode[node], m.id)
		if len(t.byNode[node]) == 0 {
			delete(t.byNode, node)
		}
		t.outdated[node] = true
	}
}

func (t *Tracker) sweep(db state.View) {
	for _, ofPort := range t.byPort {
		for _, m := range slices.Clone(ofPort) {
			if m.phase == agentapi.MoveArrived {
				t.updateWarning(db, m)
			}
			if m.phase != agentapi.MoveCopying && time.Since(m.ended) >= linger {
				t.forget(m)
			}
		}
	}
	t.expireWarnings()
}
