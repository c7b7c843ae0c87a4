package zones

import (
	"context"
	"slices"
	"time"
)

const (
	// FlushDelay is the time for the datapath to drop its cached copies of deleted rules, which add entries too.
	FlushDelay = time.Second
	// sweepTurn is how long the sweep keeps a switch from other work, plus one flush.
	sweepTurn = 10 * time.Millisecond
)

// Sweep flushes stale zones for one turn, and returns when to go on; zero: nothing is due. It pauses
// for as long as a turn took, because a flush blocks the main thread of ovs-vswitchd.
func (t *Tracker) Sweep(ctx context.Context, c Conn) (next time.Time, err error) {
	began := time.Now()
	due, next := t.due(c, began)
	for _, id := range due {
		t.finish(c, id)
		if err := t.send(ctx, c); err != nil {
			return time.Time{}, err
		}
		if took := time.Since(began); took >= sweepTurn || c.Busy() {
			t.pausedUntil = began.Add(2 * took)
			return t.pausedUntil, nil
		}
	}
	return next, nil
}

// due returns the zones that the sweep can finish now, and when the next one is due.
func (t *Tracker) due(c Conn, now time.Time) (due []uint16, next time.Time) {
	if len(t.todo) == 0 || t.unpublished > 0 {
		return nil, time.Time{}
	}
	if now.Before(t.pausedUntil) {
		return nil, t.pausedUntil
	}
	lingering := map[uint16]bool{}
	for _, f := range c.Unwanted() {
		for id := range f.Rule().Zones {
			lingering[id] = true
		}
	}
	for id := range t.todo {
		z := t.all[id]
		switch {
		case !z.needsFlush():
			due = append(due, id)
			continue
		case lingering[id]:
			z.flushAt = time.Time{}
			continue
		case z.flushAt.IsZero():
			z.flushAt = now.Add(FlushDelay)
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

// finish queues the flush of a zone if it needs one, and brings its notes up to date.
func (t *Tracker) finish(c Conn, id uint16) {
	t.mu.Lock()
	defer t.mu.Unlock()
	z := t.all[id]
	if z.needsFlush() {
		t.flush = append(t.flush, id)
		z.content = zoneInUse
		z.freed = false
		if z.ofRouter && !c.Target().UsesZone(id) {
			z.content = zoneEmpty
			t.notes[note{id, markerPriority}] = true
		}
	}
	if z.reminded {
		z.reminded = false
		t.notes[note{id, reminderPriority}] = false
	}
	if !z.ofRouter {
		if z.content == zoneEmpty {
			t.notes[note{id, markerPriority}] = false
		}
		delete(t.all, id)
	}
	delete(t.todo, id)
}
