package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model/state"
)

// After a restore, the switches, the BGP peers and the agents know more than the store. Two stored facts say how far it
// has caught up, and no timeout replaces either:
//
//   - store.Freshness says whether Kubernetes has corrected the objects. Rules, BGP and agents wait for that.
//   - model.NodeStatus.Unconfirmed says that a host has not been read. Only its own rules wait for that (hostgate.go).
//
// Before both, the cluster that the store came from must have stopped (original.go).

const (
	// serviceTimeout bounds the wait of DHCP and the other services. For most guests, the backup is better than no response.
	serviceTimeout = 5 * time.Second
	// decisionPause is how long the store must not change, because some decisions follow from others.
	decisionPause = 500 * time.Millisecond
	// nextHopTimeout is for an upstream router that does not respond.
	nextHopTimeout = 3 * time.Second
	// decisionTimeout is for a store that clients keep changing.
	decisionTimeout = 10 * time.Second
)

var errUncorrected = errors.New("its store was restored, and Kubernetes has not corrected it yet")

// checkCorrected returns nil if later snapshots have all corrections of a restored store. Any server may call it.
func (s *server) checkCorrected(ctx context.Context) error {
	if s.corrected.Load() { // a restore needs a restart
		return nil
	}
	if s.node.Store() == nil {
		return errStoreNotOpen
	}
	notes, err := s.node.Store().Notes(ctx)
	if err != nil {
		return err
	}
	var freshness store.Freshness
	if json.Unmarshal(notes[store.FreshnessNote], &freshness) == nil && freshness.Restored {
		return errUncorrected
	}
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	s.corrected.Store(true)
	return nil
}

// markHostsUnconfirmed must precede the correction, after which no leader knows that the store was restored.
func (s *server) markHostsUnconfirmed(ctx context.Context, t store.Term) error {
	if err := s.catchUp(ctx); err != nil {
		return fmt.Errorf("read the restored store: %w", err)
	}
	db := s.db.Snapshot()
	var decisions []store.Decision
	for old := range db.NodeStatuses() {
		if s.readsHost(db.Node(old.Hostname)) && !old.Unconfirmed {
			next := *old
			next.Unconfirmed = true
			decisions = append(decisions, store.Decision{Old: old, New: &next})
		}
	}
	revision, err := s.node.Store().Decide(ctx, t, decisions)
	if err != nil {
		return fmt.Errorf("mark the hosts of the restored store as unread: %w", err)
	}
	return s.db.WaitRevision(ctx, revision)
}

// after delays a part until start is closed, or for at most a timeout. They may be nil and 0, for none.
func (p part) after(start <-chan struct{}, limit time.Duration) part {
	if start == nil {
		return p
	}
	return part{p.does, func(ctx context.Context) error {
		var timeout <-chan time.Time
		if limit > 0 {
			timeout = time.After(limit)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-start:
		case <-timeout:
		}
		return p.run(ctx)
	}}
}

// awaitDecisions gives the leader time to decide what the corrected objects lack, such as the MAC of a next hop.
// Their installed rules would otherwise be withdrawn for a moment.
func (s *server) awaitDecisions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, decisionTimeout)
	defer cancel()
	for began := time.Now(); ; {
		before := s.db.Snapshot().Revision()
		if !pause.For(ctx, decisionPause) {
			return
		}
		if db := s.db.Snapshot(); db.Revision() == before && (knowsNextHops(db) || time.Since(began) > nextHopTimeout) {
			return
		}
	}
}

func knowsNextHops(db state.Snapshot) bool {
	for st := range db.RouterStatuses() {
		if st.Gateway != "" && st.PeerIP.IsValid() && st.PeerMAC.IsZero() {
			return false
		}
	}
	return true
}
