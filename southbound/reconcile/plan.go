package reconcile

import (
	"context"
	"time"

	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// batch is what one plan has touched.
type batch struct {
	staged  map[*target]struct{} // their workers wait for the end of the plan
	targets map[*target]struct{}
	last    *target      // the last one that was touched
	cells   []*cell      // of which it has dropped claims
	groups  []*groupCell // likewise
	sets    []*ruleSet   // that it has made or emptied
	deletes bool         // it has taken a set from a switch
	// These had conflicting claims during the plan. Owners change what they share one after the other, so only a
	// conflict that is left at the end is one.
	contested       map[*cell]*flow.Rule
	contestedGroups map[*groupCell]struct{}
}

func newBatch() *batch {
	return &batch{staged: map[*target]struct{}{}, targets: map[*target]struct{}{},
		contested: map[*cell]*flow.Rule{}, contestedGroups: map[*groupCell]struct{}{}}
}

// stage keeps the worker of a target from sending a part of what the plan is
// about to change: a change is one bundle.
func (b *batch) stage(t *target) {
	if _, ok := b.staged[t]; ok {
		return
	}
	b.staged[t] = struct{}{}
	t.mu.Lock()
	t.staged = true
	t.mu.Unlock()
}

// unstage ends stage for all targets, once what is claimed is whole.
func (b *batch) unstage() {
	for t := range b.staged {
		t.mu.Lock()
		t.growth = 0
		if t.staged = false; t.skipped {
			t.skipped = false
			t.wake()
		}
		t.mu.Unlock()
	}
	clear(b.staged)
	b.logConflicts()
}

// logConflicts logs the conflicts that the plan has left. Only its goroutine writes claims, so it needs no lock.
func (b *batch) logConflicts() {
	for c, rule := range b.contested {
		for i := range c.claimCount() {
			if c.conflict(i) {
				c.t.e.log.Warn("two owners have conflicting rules", "switch", c.t.dpid, "owner", c.claim(i).owner, "winner", c.claim(0).owner, "rule", rule.String())
				break
			}
		}
	}
	for g := range b.contestedGroups {
		if g.conflicts() > 0 {
			g.t.e.log.Warn("two owners have conflicting groups", "switch", g.t.dpid, "winner", g.claims[0].owner, "group", g.id)
		}
	}
}

func (b *batch) touch(t *target) {
	if t != b.last {
		b.targets[t], b.last = struct{}{}, t
	}
}

// hold keeps the targets from deleting what the batch has dropped before their latest wave
// is over.
func (b *batch) hold() {
	for _, c := range b.cells {
		c.t.mu.Lock()
		c.wave = c.t.waves
		c.t.mu.Unlock()
	}
	for _, g := range b.groups {
		g.t.mu.Lock()
		g.wave = g.t.waves
		g.t.mu.Unlock()
	}
}

// send lets the touched switches be brought up to date: on one switch at once, over
// several in a wave.
func (e *Engine) send(ctx context.Context, b *batch) {
	e.settleSets(b)
	var live []*target
	for t := range b.targets {
		t.mu.Lock()
		if t.session != nil && t.blocked == "" {
			live = append(live, t)
		}
		t.mu.Unlock()
	}
	deletes := len(b.cells)+len(b.groups) > 0
	if len(live) > 1 && deletes {
		w := e.waves.add(live)
		b.hold()
		if w != nil {
			e.wg.Go(func() { e.runWave(ctx, w) })
		}
	}
	b.unstage()
	for t := range b.targets {
		t.wake()
	}
	if deletes || b.deletes {
		for t := range b.targets {
			e.forget(t.dpid)
		}
	}
}

// beginFull starts a recompute of everything.
func (e *Engine) beginFull() {
	if len(e.queue) == 0 {
		e.queue = e.units.Renew(e.view())
	}
}

// someOfFull computes a part of the full recompute, so that changes are never kept
// waiting for long. It uses nothing of what is remembered.
func (e *Engine) someOfFull(ctx context.Context) {
	if e.cached == nil {
		// Otherwise each port would compute the facts of its whole network again.
		e.cached = new(e.view().CacheFacts())
	}
	b := newBatch()
	until := time.Now().Add(2 * time.Millisecond)
	for len(e.queue) > 0 && time.Now().Before(until) {
		u := e.queue[0]
		e.queue[0] = nil
		e.queue = e.queue[1:]
		if e.recompute(u, b) {
			e.metrics.differences.Inc()
			e.log.Error("full recompute differs from the incremental one", "object", u.Key)
			e.compute(u, b) // and remember what it depends on
		}
	}
	if len(e.queue) == 0 {
		e.cached = nil
	}
	e.send(ctx, b)
}

// recompute is compute that uses nothing of what is remembered.
func (e *Engine) recompute(u *unit, b *batch) (changed bool) {
	if s, ok := u.Part.(*ruleSet); ok {
		return !u.Gone() && e.include(s, s.scope.Switches(*e.cached), b)
	}
	return e.claim(u, b, func(give desired.Give) { e.units.Recompute(*e.cached, u, give) })
}

// forget removes the target of a switch that is not connected and on which nothing
// is wanted. Only the goroutine of Run makes claims, so none can come meanwhile.
func (e *Engine) forget(d model.DPID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	t := e.targets[d]
	if t == nil {
		return
	}
	t.mu.Lock()
	empty := t.session == nil && t.claims == 0 && len(t.sets) == 0
	t.mu.Unlock()
	if empty {
		e.targetsMu.Lock()
		delete(e.targets, d)
		e.targetsMu.Unlock()
		if t.stop != nil {
			t.stop()
		}
	}
}

// prune forgets all targets that stand for nothing. The state may know of the end
// of a connection before the target does, so forgetting then may come too early.
func (e *Engine) prune() {
	for _, t := range e.sorted() {
		e.forget(t.dpid)
	}
}
