package reconcile

import (
	"context"
	"slices"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// followPause lets the syncers of a follower take in many changes at once.
const followPause = time.Second

// followSwitches keeps the checksums of all switches until stop is called, which waits for one switch at most.
// planned says that the planner has caught up with the state.
func (e *Engine) followSwitches(ctx context.Context) (planned, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	changed := make(chan struct{}, 1)
	var running sync.WaitGroup
	running.Go(func() {
		var due <-chan time.Time
		for {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			case <-due:
			}
			if next := e.followOnce(ctx); !next.IsZero() {
				due = time.After(time.Until(next))
			}
			pause.For(ctx, followPause)
		}
	})
	return func() { pause.Wake(changed) }, func() { cancel(); running.Wait() }
}

// followOnce begins with the gateways, because the first pass over a large fleet takes seconds.
func (e *Engine) followOnce(ctx context.Context) (next time.Time) {
	var gateways []*target
	for n := range e.cfg.DB.Snapshot().Gateways() {
		gateways = append(gateways, e.existing(n.GatewayDPID()), e.existing(n.TunnelDPID()))
	}
	for _, t := range slices.Concat(gateways, e.selected(0)) {
		if t != nil && ctx.Err() == nil {
			next = switchsync.Earliest(next, t.Follow())
		}
	}
	return next
}
