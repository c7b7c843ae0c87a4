package reconcile

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvnet/southbound/openflow"
)

const (
	// flushDelay is the time for the datapath to drop its cached copies of deleted rules, which add entries too.
	flushDelay = time.Second
	// sweepTurn is how long the sweep keeps a switch from other work, plus one flush.
	sweepTurn = 10 * time.Millisecond
)

// sweep flushes stale zones for one turn, and returns when to go on; zero: nothing is left. It pauses
// for as long as a turn took, because a flush blocks the main thread of ovs-vswitchd.
func (t *target) sweep(ctx context.Context, s Session) (next time.Time, err error) {
	began := time.Now()
	t.mu.Lock()
	due, next := t.dueZones(s, began)
	t.mu.Unlock()
	for _, id := range due {
		if err := t.sweepZone(ctx, s, id); err != nil {
			return time.Time{}, err
		}
		if took := time.Since(began); took >= sweepTurn || len(t.signal) > 0 {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.zones.pausedUntil = began.Add(2 * took)
			return t.zones.pausedUntil, nil
		}
	}
	return next, nil
}

// dueZones returns the zones that the sweep can finish now, and when the next one is due. Called with t.mu held.
func (t *target) dueZones(s Session, now time.Time) (due []uint16, next time.Time) {
	zs := &t.zones
	// The worker is woken when a plan ends, and when held deletions may be sent.
	if len(zs.todo) == 0 || t.session != s || t.blocked != "" || t.staged || len(t.orphans)+len(t.strays) > 0 {
		return nil, time.Time{}
	}
	if now.Before(zs.pausedUntil) {
		return nil, zs.pausedUntil
	}
	lingering := map[uint16]bool{}
	for _, c := range t.dirty.all() {
		if had := c.haveSpec(); had != nil && had != c.winner() {
			for id := range zonesOf(had.actions) {
				lingering[id] = true
			}
		}
	}
	for id := range zs.todo {
		z := zs.all[id]
		switch {
		case !z.needsFlush():
			due = append(due, id)
			continue
		case lingering[id]:
			z.flushAt = time.Time{}
			continue
		case z.flushAt.IsZero():
			z.flushAt = now.Add(flushDelay)
		}
		if !z.flushAt.After(now) {
			due = append(due, id)
		} else if next.IsZero() || z.flushAt.Before(next) {
			next = z.flushAt
		}
	}
	slices.Sort(due)
	return due, next
}

func (z *zone) needsFlush() bool {
	return z.content == zoneUnknown || z.content == zoneStale || z.freed
}

// sweepZone flushes a zone if it is due, and adds or removes its marker.
func (t *target) sweepZone(ctx context.Context, s Session, id uint16) error {
	t.mu.Lock()
	zs := &t.zones
	z := zs.all[id]
	if t.staged || z.needsFlush() && (z.flushAt.IsZero() || z.flushAt.After(time.Now())) {
		t.skipped = t.skipped || t.staged // a plan has come in between
		t.mu.Unlock()
		return nil
	}
	mark := false
	if z.needsFlush() {
		zs.flush = append(zs.flush, id)
		z.content, z.freed = zoneInUse, false
		if mark = z.ofRouter && zs.claims[id] == 0; mark {
			z.content = zoneEmpty
		}
	}
	if z.reminded {
		z.reminded, zs.reminders[id] = false, false
	}
	if !z.ofRouter {
		if z.content == zoneEmpty {
			zs.unmark = append(zs.unmark, id)
		}
		delete(zs.all, id)
	}
	delete(zs.todo, id)
	t.mu.Unlock()

	// If this fails, the next session finds no marker and the flush still queued.
	if err := t.prepare(ctx, s, needs{}); err != nil || !mark {
		return err
	}
	e, err := openflow.EncodeRule(marker(id))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	err = s.SendAll(ctx, []openflow.Message{openflow.AddFlow(e, cookieOf(e))})
	if errors.As(err, new(*openflow.BundleError)) {
		return nil // the next leader flushes the zone again
	}
	return err
}
