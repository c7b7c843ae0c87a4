package migration

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
)

const (
	// keptBudget bounds the bytes of the snapshots that all transfers keep.
	keptBudget = 32 << 20

	// After a snapshot, a source and a target pause for these multiples of the time that it took them. The last one never waits.
	sourcePause = 10
	targetPause = 4
	minPause    = time.Second
	maxPause    = 10 * time.Second

	// lastAttempts is how often a last snapshot is applied if writes fail. For the others, the next one is the retry.
	lastAttempts = 3
)

// transfer is this node's progress in one move.
type transfer struct {
	move   agentapi.Move
	stop   context.CancelFunc
	outbox outbox
	inbox  inbox

	// due is when the next snapshot may be taken or applied, and retry when a failed job is repeated.
	due, retry time.Time
	err        error
	// kept is the size of the snapshot in the outbox, or of previous.
	kept             int
	tookLast, purged bool
	forgotChoices    bool
	previous         snapshot
	previousTime     time.Time
}

// jobKind lists the jobs by priority.
type jobKind int

const (
	sendLast jobKind = iota
	applyLast
	forgetChoices
	purge
	applyNext
	sendNext
)

type job struct {
	kind     jobKind
	transfer *transfer
	due      time.Time
}

func (t *transfer) nextJob() (job, bool) {
	m := t.move
	isHere := m.IsSource && m.OnSource || !m.IsSource && m.OnTarget
	switch waits, last := t.inbox.peek(); {
	case m.IsSource && m.Phase == agentapi.MoveArrived && !t.tookLast:
		return job{sendLast, t, t.retry}, true
	case waits && last:
		return job{applyLast, t, time.Time{}}, true
	case waits:
		return job{applyNext, t, time.Time{}}, true
	case m.IsSource && m.Phase == agentapi.MoveArrived && m.Choices != nil && !t.forgotChoices:
		return job{forgetChoices, t, t.retry}, true // no purge comes if the VM returns before its old interface is removed
	case m.Phase != agentapi.MoveCopying && !isHere && !t.purged:
		return job{purge, t, t.retry}, true
	case m.IsSource && m.Phase == agentapi.MoveCopying:
		return job{sendNext, t, t.due}, true
	}
	return job{}, false
}

// worker has the transfers. It belongs to one goroutine.
type worker struct {
	relay     *relay
	guard     *conntrack.Guard
	log       *slog.Logger
	wake      chan<- struct{}
	transfers map[string]*transfer
	// number is that of the latest snapshot. It follows the clock, so that it also grows across restarts.
	number uint64
}

// follow starts and stops transfers. A move that is missing deletes nothing: the server may have restarted.
func (w *worker) follow(ctx context.Context, moves *agentapi.Moves) {
	current := map[string]agentapi.Move{}
	for _, m := range cmp.Or(moves, &agentapi.Moves{}).List {
		if m.Zone != 0 { // the host's own
			current[m.ID] = m
		}
	}
	for id, t := range w.transfers {
		m, exists := current[id]
		restarted := t.move.Phase != agentapi.MoveCopying && m.Phase != t.move.Phase
		if !exists || restarted || exchanges(m) != exchanges(t.move) {
			t.stop()
			t.inbox.close()
			delete(w.transfers, id)
		}
	}
	for id, m := range current {
		if w.transfers[id] == nil {
			w.transfers[id] = w.start(ctx, m)
		}
		w.transfers[id].move = m
	}
}

// exchanges reports whether a node still sends or receives the snapshots of a move.
func exchanges(m agentapi.Move) bool {
	return (m.Phase == agentapi.MoveCopying || m.Phase == agentapi.MoveArrived) && m.OnTarget
}

func (w *worker) start(ctx context.Context, m agentapi.Move) *transfer {
	ctx, stop := context.WithCancel(ctx)
	t := &transfer{stop: stop, inbox: inbox{wake: w.wake}, tookLast: !exchanges(m)}
	if exchanges(m) {
		w.relay.startSending(ctx, &t.outbox)
		if !m.IsSource {
			w.relay.startReceiving(ctx, m.ID, &t.inbox)
		}
	}
	return t
}

// nextJob returns the most urgent job that is due, or else the one that is due first.
func (w *worker) nextJob(now time.Time) (job, bool) {
	var jobs []job
	for _, t := range w.transfers {
		if j, ok := t.nextJob(); ok {
			jobs = append(jobs, j)
		}
	}
	if len(jobs) == 0 {
		return job{}, false
	}
	if slices.ContainsFunc(jobs, func(j job) bool { return j.kind == sendLast }) { // also while it waits for a retry
		jobs = slices.DeleteFunc(jobs, func(j job) bool { return j.kind == purge })
	}
	wait := func(j job) time.Duration { return max(j.due.Sub(now), 0) }
	return slices.MinFunc(jobs, func(a, b job) int {
		return cmp.Or(cmp.Compare(wait(a), wait(b)), cmp.Compare(a.kind, b.kind), a.due.Compare(b.due))
	}), true
}

func (w *worker) run(j job) {
	t := j.transfer
	switch j.kind {
	case sendLast, sendNext:
		t.err = w.send(t)
	case applyLast, applyNext:
		t.err = w.apply(t)
	case forgetChoices:
		t.err = deleteChoices(*t.move.Choices)
		t.forgotChoices = t.err == nil
	case purge:
		t.err = deleteLeftBehind(t.move)
		t.purged = t.err == nil
	}
	if t.err != nil {
		t.retry = time.Now().Add(minPause)
	}
}

// failure returns the error of one transfer, and the same one each time.
func (w *worker) failure() error {
	for _, id := range slices.Sorted(maps.Keys(w.transfers)) {
		if err := w.transfers[id].err; err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) send(t *transfer) error {
	began := time.Now()
	data, err := takeSnapshot(t.move, w.roomFor(t))
	t.due = time.Now().Add(max(minPause, w.pauseAfter(began, sourcePause)))
	if err != nil {
		return err
	}
	w.number = max(w.number+1, uint64(began.UnixNano()))
	t.outbox.put(snapshotRequest(t.move.ID, w.number, data))
	t.kept = len(data)
	t.tookLast = t.move.Phase == agentapi.MoveArrived
	return nil
}

func (w *worker) apply(t *transfer) (err error) {
	received := t.inbox.take()
	defer received.release()
	if received.err != nil {
		return received.err
	}
	began := time.Now()
	if !received.last && began.Before(t.due) {
		return t.err // a newer one will come
	}
	// The leader may flush the zone of a source that has lost the port. Its snapshot then lacks open connections too.
	if !t.move.OnSource || received.omitted > 0 || began.Sub(t.previousTime) >= maxPreviousAge*time.Second {
		t.previous = snapshot{}
	}
	usage, _ := w.guard.Zones([]uint16{t.move.Zone}) // the error is about the counts, not the share
	var result agentapi.CopyResult
	for range lastAttempts {
		result, err = applySnapshot(t.move, received.snapshot, t.previous, usage[t.move.Zone].Limit)
		if err == nil || !received.last {
			break
		}
	}
	t.due = time.Now().Add(w.pauseAfter(began, targetPause))
	t.previous = snapshot{}
	if received.last {
		result.Snapshot = received.number
		t.outbox.put(resultRequest(t.move.ID, result))
		w.log.Info("copied the connections of a migrated VM", "move", t.move.ID, "entries", received.count,
			"missing", result.Omitted+result.NoRoom+result.Failed, "took", time.Since(began))
	} else if len(received.encoded) <= w.roomFor(t) {
		t.previous = received.snapshot
		t.previousTime = began
	}
	t.kept = len(t.previous.encoded)
	return err
}

// pauseAfter grows with the number of moves, so that together they take no more CPU time than one.
func (w *worker) pauseAfter(began time.Time, factor int) time.Duration {
	copying := 0
	for _, t := range w.transfers {
		if t.move.Phase == agentapi.MoveCopying {
			copying++
		}
	}
	return min(time.Since(began)*time.Duration(factor*copying), maxPause)
}

// roomFor returns the size of the largest snapshot that a transfer may keep instead of its present one.
func (w *worker) roomFor(t *transfer) int {
	used := 0
	for _, other := range w.transfers {
		used += other.kept
	}
	return agentapi.SnapshotRoom(keptBudget, used-t.kept)
}
