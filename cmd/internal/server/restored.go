package server

import (
	"context"
	"time"

	"kvnet/internal/pause"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// After a restore, the switches have newer rules than the store. They keep them until Kubernetes has corrected the
// objects, and the leader has found their VMs on the hosts.

const (
	// serviceTimeout bounds the wait of DHCP and the other services. For most guests, the backup is better than no response.
	serviceTimeout = 5 * time.Second
	// bindingTimeout bounds the wait for hosts that cannot be read. Agents may back off for long while no server runs.
	bindingTimeout = 30 * time.Second
	// decisionPause is how long the store must not change, because some decisions follow from others.
	decisionPause = 500 * time.Millisecond
)

// after delays a part until start is closed, or until a timeout. Either may be nil, for none.
func (p part) after(start <-chan struct{}, timeout <-chan time.Time) part {
	if start == nil {
		return p
	}
	return part{p.does, func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case <-start:
		case <-timeout:
		}
		return p.run(ctx)
	}}
}

// awaitBindings waits until the leader has decided what the rules of the corrected objects need.
func (s *server) awaitBindings(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, bindingTimeout)
	defer cancel()
	for before := s.db.Snapshot(); pause.For(ctx, decisionPause); {
		db := s.db.Snapshot()
		if db.Revision() == before.Revision() && (!s.c.ManageBridges || portsAreBound(db)) {
			return
		}
		before = db
	}
}

// portsAreBound reports whether all hosts have been read, and the ports are bound to the interfaces there.
func portsAreBound(db state.Snapshot) bool {
	for n := range db.Nodes() {
		if h := db.Host(n.Hostname); h == nil || !h.Managed && !h.Unsupported || h.Managed && !decide.Heard(db, n) {
			return false
		}
	}
	for p := range db.Ports() {
		stored := db.PortStatus(p)
		if want := decide.Place(db, p); want != nil && (stored == nil || stored.Interface != want.Interface) {
			return false
		}
	}
	return true
}
