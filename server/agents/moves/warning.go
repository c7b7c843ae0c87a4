package moves

import (
	"fmt"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

const (
	// resultTimeout is how long after the handover a copy must be complete.
	resultTimeout   = 30 * time.Second
	warningLifetime = time.Hour
)

// updateWarning records why the copy of an arrived move is incomplete. A late result withdraws the warning.
func (t *Tracker) updateWarning(db state.View, m *move) {
	p := m.copiedPort(db)
	if p == nil {
		return
	}
	progress := t.progressOf(m.id)
	if progress.result == nil && (time.Since(m.ended) < resultTimeout || !isOn(db, p, db.Node(m.target))) {
		return
	}
	if !progress.offered && db.NodeState(m.source) != model.NodeComplete {
		return // the VM has not migrated, but was restarted after its node had failed
	}
	cause := m.causeOf(progress)
	if cause == m.cause {
		return
	}
	m.cause = cause
	t.warned[m.port] = time.Now()
	t.db.CopyFailureObserved(model.CopyFailure{MAC: m.port, PortCreated: p.Created, Target: m.target, Cause: cause})
}

// causeOf returns "" for a complete copy.
func (m *move) causeOf(p progress) string {
	switch r := p.result; {
	case r == nil && !p.offered:
		return fmt.Sprintf("no agent of node %s sent them", m.source)
	case r == nil && !p.requested:
		return fmt.Sprintf("no agent of node %s fetched them", m.target)
	case r == nil && p.overBudget:
		return "too many busy VMs migrated at once"
	case r == nil:
		return fmt.Sprintf("the agents of nodes %s and %s did not finish in time", m.source, m.target)
	case r.Failed > 0:
		return fmt.Sprintf("its agent failed to write %d of them", r.Failed)
	case r.NoRoom > 0:
		return fmt.Sprintf("its conntrack limits left no room for %d of them", r.NoRoom)
	case r.Omitted > 0:
		return fmt.Sprintf("node %s had %d more than it can send", m.source, r.Omitted)
	}
	return ""
}

func (t *Tracker) expireWarnings() {
	for mac, since := range t.warned {
		if time.Since(since) >= warningLifetime {
			delete(t.warned, mac)
			t.db.CopyFailureObserved(model.CopyFailure{MAC: mac})
		}
	}
}
