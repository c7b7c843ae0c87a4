package reconcile

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"kvnet/southbound/openflow"
)

// ioTimeout bounds one exchange with a switch. A switch that does not answer for
// so long loses its connection and is read again when it comes back. All of a
// worker's exchanges together may take longer: much is to be sent, or one refusal
// follows another.
var ioTimeout = 30 * time.Second

func readFlows(ctx context.Context, s Session, q openflow.FlowQuery) ([]openflow.FlowEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	return s.Flows(ctx, q)
}

// eachFlow applies ioTimeout to each part of a dump, because a dump that is merely slow would be as slow the next time.
func eachFlow(ctx context.Context, s Session, q openflow.FlowQuery, each func(iter.Seq[*openflow.FlowStats])) error {
	ctx, cancel := context.WithTimeout(ctx, 20*ioTimeout)
	defer cancel()
	stalled := time.AfterFunc(ioTimeout, cancel)
	err := s.EachFlow(ctx, q, func(rules iter.Seq[*openflow.FlowStats]) {
		each(rules)
		stalled.Reset(ioTimeout)
	})
	if !stalled.Stop() && err != nil {
		return fmt.Errorf("read the rules: %w", context.DeadlineExceeded)
	}
	return err
}

func readGroups(ctx context.Context, s Session) ([]openflow.GroupEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	return s.Groups(ctx)
}

func sendBundle(ctx context.Context, s Session, msgs []openflow.Message) error {
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	return s.Bundle(ctx, msgs)
}

// run is the worker of a switch: the only goroutine that writes to it.
func (t *target) run(ctx context.Context) {
	audit := spread(t.e.cfg.AuditInterval)
	full := spread(t.e.cfg.FullAuditInterval)
	alarm := time.NewTimer(time.Hour)
	defer audit.Stop()
	defer full.Stop()
	defer alarm.Stop()
	counted := 0 // in Engine.installed
	defer func() { t.e.installed.Add(int64(-counted)) }()
	for {
		wantFull, wantAudit := false, false
		select {
		case <-ctx.Done():
			t.mu.Lock()
			t.answered(t.gen)
			t.refuseTakeovers(errStopped)
			t.mu.Unlock()
			return
		case <-t.signal:
		case <-alarm.C:
		case <-audit.C:
			wantAudit = true
			audit.Reset(t.e.stretch(t.e.cfg.AuditInterval))
		case <-full.C:
			wantFull = true
			full.Reset(t.e.stretch(t.e.cfg.FullAuditInterval))
		}
		next, postponed := t.work(ctx, wantAudit, wantFull)
		t.mu.Lock()
		t.e.installed.Add(int64(t.installed - counted))
		counted = t.installed
		t.mu.Unlock()
		switch {
		case postponed && wantFull:
			full.Reset(jitter(auditRetry))
		case postponed:
			audit.Reset(jitter(auditRetry))
		}
		if next.IsZero() {
			next = time.Now().Add(time.Hour)
		}
		alarm.Reset(max(time.Until(next), time.Millisecond))
	}
}

// jitter spreads the audits of many switches.
func jitter(d time.Duration) time.Duration {
	return d - d/10 + time.Duration(rand.Int64N(int64(d/5)+1))
}

// work does what is to be done now and returns when to look again, and whether the audit
// that was due has to be tried again.
func (t *target) work(ctx context.Context, wantAudit, wantFull bool) (next time.Time, postponed bool) {
	t.mu.Lock()
	s, synced := t.session, t.synced
	t.mu.Unlock()
	if s == nil {
		t.mu.Lock()
		t.answered(t.gen)
		t.refuseTakeovers(errNotConnected)
		t.mu.Unlock()
		return time.Time{}, false
	}
	if !t.e.planned.Load() {
		// Nothing is known of what is wanted before the first plan.
		return time.Time{}, false
	}
	var err error
	defer t.room.release()
	switch {
	case !synced:
		err = t.sync(ctx, s)
	case wantFull || wantAudit:
		postponed, err = t.auditIfRoom(ctx, s, wantFull)
	default:
		err = t.heal(ctx, s)
	}
	t.scheduleFreed(time.Now())
	if err == nil {
		err = t.flush(ctx, s)
		t.scheduleFreed(time.Now())
	}
	if err == nil {
		err = t.takeOver(ctx, s)
		t.scheduleFreed(time.Now())
	}
	var swept time.Time
	if err == nil {
		next = t.announceDue(ctx, s)
		err = t.syncMeters(ctx, s)
	}
	if err == nil {
		swept, err = t.sweep(ctx, s)
	}
	if err != nil {
		t.lost(s, err)
		return time.Time{}, false
	}
	if next.IsZero() || !swept.IsZero() && swept.Before(next) {
		next = swept
	}
	return next, postponed
}

// lost gives up a session after an error: what the switch holds is not known any
// more, so it is read again.
func (t *target) lost(s Session, err error) {
	t.mu.Lock()
	mine := t.session == s
	if mine {
		t.lastError = err.Error()
		t.answered(t.gen)
	}
	t.mu.Unlock()
	if mine && !errors.Is(err, context.Canceled) {
		s.Close(err.Error())
	}
}

// flush sends what differs until nothing is left that may be sent.
func (t *target) flush(ctx context.Context, s Session) error {
	out := &outgoing{s: s}
	room := &t.room
	defer room.release()
	for {
		// A bundle that has begun doesn't wait: the switch would drop it after a while.
		if len(out.ops) == 0 {
			if err := t.reserve(ctx, room, t.backlog(), sendCost); err != nil {
				return err
			}
		}
		requested := uint64(0) // the last request that the next bundles fulfil; 0: none
		now := time.Now()
		t.mu.Lock()
		if t.session != s || t.blocked != "" {
			t.failed(out.ops)
			t.answered(t.gen)
			t.mu.Unlock()
			out.drop()
			return nil
		}
		if t.staged {
			much := t.gather(now, out)
			t.mu.Unlock()
			if !much {
				return nil
			}
			if !out.full() {
				out.begin()
				if err := t.untilWoken(ctx, out); err != nil {
					return err
				}
				continue
			}
		} else {
			requested = t.gen
			t.build(now, out)
			if len(out.ops) == 0 {
				t.forgive(now)
				t.answered(requested)
				confirmed := t.cleaned()
				t.fold()
				t.mu.Unlock()
				if confirmed {
					t.e.announceOnceMore(t)
				}
				return nil
			}
			t.mu.Unlock()
		}
		var whole bool
		var err error
		room.during(func() { whole, err = t.send(ctx, out) })
		if err != nil {
			return err
		}
		if len(out.ops) == 0 {
			*out = outgoing{s: s} // its slices keep the messages alive
			room.release()
		}
		if whole {
			// Nobody waits for later changes, of which there may always be some.
			t.mu.Lock()
			t.answered(requested)
			t.mu.Unlock()
		}
	}
}

// untilWoken waits for more of the plan, or its end. The plan does not wait for
// this worker.
func (t *target) untilWoken(ctx context.Context, out *outgoing) error {
	select {
	case <-t.signal:
		return nil
	case <-ctx.Done():
		t.mu.Lock()
		t.failed(out.ops)
		t.mu.Unlock()
		out.drop()
		return fmt.Errorf("wait for the end of a plan: %w", ctx.Err())
	}
}

// send sends the bundles of out and handles the answers. What is left in out afterwards
// belongs to a bundle that has begun. whole reports whether everything was sent. If not,
// refused owners back off, and the caller must build the remaining messages again.
func (t *target) send(ctx context.Context, out *outgoing) (whole bool, _ error) {
	for left := len(out.ops); left > 0; {
		first := out.split()
		left -= len(first.ops)
		began := time.Now()
		err := t.prepare(ctx, first.s, first.needs)
		if err == nil {
			err = t.commit(ctx, first, out)
		} else {
			first.drop()
		}
		now := time.Now()
		if err == nil {
			t.e.metrics.bundle(now.Sub(began))
			t.mu.Lock()
			came, went := t.done(first.ops)
			t.mu.Unlock()
			t.answer(came, went, now)
			t.scheduleFreed(now)
			continue
		}
		out.drop()
		t.mu.Lock()
		t.failed(first.ops)
		t.failed(out.ops)
		out.ops, out.msgs = nil, nil
		var refused *openflow.BundleError
		progress := errors.Is(err, errMeterless)
		if errors.As(err, &refused) {
			t.lastError = err.Error()
			progress = t.refusedBy(first.ops, refused, now)
		}
		t.mu.Unlock()
		if progress {
			return false, nil
		}
		return false, err
	}
	return true, nil
}

// announceDue sends the announcements that are due and returns when to look
// again.
func (t *target) announceDue(ctx context.Context, s Session) (next time.Time) {
	now := time.Now()
	t.mu.Lock()
	msgs := t.dueAnnouncements(now)
	earlier := func(x time.Time) {
		if !x.IsZero() && (next.IsZero() || x.Before(next)) {
			next = x
		}
	}
	for _, sc := range t.sched {
		earlier(sc.at)
	}
	if len(t.backoffs) > 0 {
		earlier(t.nextRetry(now))
	}
	if t.dirty.n > 0 || len(t.dirtyGroups) > 0 || len(t.orphans) > 0 || len(t.orphanGrp) > 0 || len(t.strays) > 0 || len(t.meters.dirty) > 0 {
		// Deletes are held: look again when the holds end.
		for _, end := range []time.Time{t.holdUntil(t.e.cfg.DeleteHold), t.upSince.Add(t.e.cfg.AssembleHold)} {
			if end.After(now) {
				earlier(end)
			}
		}
	}
	t.mu.Unlock()
	for _, m := range msgs {
		if err := s.Send(ctx, m); err != nil {
			t.e.log.Warn("cannot send a gratuitous ARP or neighbour advertisement", "switch", t.dpid, "error", err)
			break
		}
	}
	return next
}
