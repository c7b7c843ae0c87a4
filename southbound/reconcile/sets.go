package reconcile

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// This file is the planner's half of shared rules, and folded.go is the targets' half.

// ruleSet has the rules that handlers share among the switches of one scope.
type ruleSet struct {
	id    uint32
	scope flow.Scope
	unit  *unit // follows the scope's switches; nil until the end of the plan that made the set

	// mu guards the rest against targets, which read it with their own lock held. Only the planner writes it.
	mu      sync.RWMutex
	claims  []*sharedClaim
	targets []*target
	ports   map[string]int // how many claims name a port
}

// sharedClaim is an owner's claim on all switches of a set, except some.
type sharedClaim struct {
	spec   *ruleSpec
	set    *ruleSet
	except []model.DPID
	index  int32  // in set.claims
	hash   uint32 // of its key
	port   string // the one that a foldable rule names, if any

	fingerprints atomic.Pointer[fingerprint]
	// The planner visits one target after another. A claim is in force on those whose step is from since and before until.
	since, until uint64
}

func (x *sharedClaim) appliesTo(t *target) bool {
	return x.since <= t.step && t.step < x.until && !slices.Contains(x.except, t.dpid)
}

// ruleSets are all sets. They belong to the planner.
type ruleSets struct {
	byScope map[flow.Scope]*ruleSet
	byKey   map[uint32][]*sharedClaim // by the hash of their key
	lastID  uint32
	step    uint64 // counts the claims that have come or gone
}

// shared claims the shared rules of an owner in place of old, which it modifies.
func (c *claimer) shared(rules []flow.Rule, old []*sharedClaim) (out []*sharedClaim) {
	var came []*sharedClaim
	for i := range rules {
		r := &rules[i]
		set, k := c.e.ruleSet(r.Shared.Scope, c.b), packKey(r.Table, r.Priority, &r.Match)
		want := claim{owner: c.owner, set: set.id, actions: r.Actions, gotoTo: r.Goto, announce: r.Announce, foldable: isFoldable(r)}
		// A recomputed set is mostly as before, and in the same order.
		if i < len(old) && old[i].set == set && old[i].spec.is(k, want) && slices.Equal(old[i].except, r.Shared.Except) {
			out, old[i] = append(out, old[i]), nil
			continue
		}
		x := &sharedClaim{spec: new(interner).spec(k, want), set: set, except: r.Shared.Except}
		x.hash = x.spec.hash
		x.spec.eachPort(func(name string) { x.port = name })
		if !want.foldable { // else it is encoded only to be sent
			x.spec.share()
		}
		out, came = append(out, x), append(came, x)
	}
	for _, x := range old {
		if x != nil {
			c.withdraw(x)
		}
	}
	for _, x := range came {
		c.publish(x)
	}
	return out
}

func (e *Engine) ruleSet(scope flow.Scope, b *batch) *ruleSet {
	s := e.sets.byScope[scope]
	if s == nil {
		e.sets.lastID++
		s = &ruleSet{id: e.sets.lastID, scope: scope}
		e.sets.byScope[scope], b.sets = s, append(b.sets, s)
	}
	return s
}

// countPorts is called with s.mu held.
func (s *ruleSet) countPorts(x *sharedClaim, n int) {
	x.spec.eachPort(func(name string) {
		if s.ports == nil {
			s.ports = map[string]int{}
		}
		if s.ports[name] += n; s.ports[name] == 0 {
			delete(s.ports, name)
		}
	})
}

func (c *claimer) publish(x *sharedClaim) {
	all, s := &c.e.sets, x.set
	all.step++
	all.byKey[x.spec.hash] = append(all.byKey[x.spec.hash], x)
	s.mu.Lock()
	x.since, x.until, x.index = all.step, ^uint64(0), int32(len(s.claims))
	s.claims = append(s.claims, x)
	s.countPorts(x, 1)
	s.mu.Unlock()
	*c.changed = true
	for _, t := range s.targets {
		c.enter(t)
		c.addShared(x)
		t.step = all.step
	}
}

func (c *claimer) withdraw(x *sharedClaim) {
	all, s := &c.e.sets, x.set
	all.step++
	s.mu.Lock()
	x.until = all.step
	s.mu.Unlock()
	*c.changed = true
	for _, t := range s.targets {
		c.enter(t)
		c.dropShared(x)
		t.step = all.step
	}
	s.mu.Lock()
	last := s.claims[len(s.claims)-1]
	s.claims[x.index], last.index = last, x.index
	s.claims = slices.Delete(s.claims, len(s.claims)-1, len(s.claims))
	s.countPorts(x, -1)
	s.mu.Unlock()
	if all.byKey[x.spec.hash] = slices.DeleteFunc(all.byKey[x.spec.hash], func(y *sharedClaim) bool { return y == x }); len(all.byKey[x.spec.hash]) == 0 {
		delete(all.byKey, x.spec.hash)
	}
	if len(s.claims) == 0 {
		c.b.sets = append(c.b.sets, s)
	}
}

// addShared gives the present target a claim that is not in force there yet.
func (c *claimer) addShared(x *sharedClaim) {
	t := c.at
	if slices.Contains(x.except, t.dpid) {
		return
	}
	c.e.zoneUsers.add(t.dpid, x.spec.actions)
	if !t.wasRead && x.spec.foldable && len(c.e.sets.byKey[x.spec.hash]) == 1 && t.findCell(x.spec) == nil {
		return // it starts folded
	}
	at, _, conflict := t.setSpec(x.spec)
	t.unfolded++
	c.change()
	t.grown()
	if conflict {
		c.b.contested[at] = new(x.spec.rule())
	}
}

// dropShared takes a claim that is still in force from the present target.
func (c *claimer) dropShared(x *sharedClaim) {
	t := c.at
	if slices.Contains(x.except, t.dpid) {
		return
	}
	at := t.findCell(x.spec)
	if at == nil && !t.wasRead {
		return
	}
	if at == nil {
		at = t.unfold(x)
	}
	t.dropClaim(at, x.spec.owner, x.spec.set)
	c.change()
	c.b.cells = append(c.b.cells, at)
}

// settleSets gives the sets that a plan has made their switches, and removes those that it has emptied.
func (e *Engine) settleSets(b *batch) {
	for _, s := range b.sets {
		switch {
		case e.sets.byScope[s.scope] != s:
		case len(s.claims) == 0:
			e.include(s, nil, b)
			delete(e.sets.byScope, s.scope)
			if s.unit != nil {
				e.units.Unwatch(s.unit)
			}
		case s.unit == nil:
			s.unit = e.units.Watch(s)
			e.follow(s, b)
		}
	}
	b.sets = nil
}

// follow gives a set the switches that its scope has now.
func (e *Engine) follow(s *ruleSet, b *batch) (changed bool) {
	var switches []model.DPID
	e.units.Run(s.unit, func(db state.View) { switches = s.scope.Switches(db) })
	return e.include(s, switches, b)
}

// include makes some switches those of a set. It visits only those that come or go.
func (e *Engine) include(s *ruleSet, switches []model.DPID, b *batch) (changed bool) {
	missing := make(map[model.DPID]bool, len(switches))
	for _, d := range switches {
		missing[d] = true
	}
	c := claimer{e: e, b: b, changed: &changed}
	targets := make([]*target, 0, len(missing))
	for _, t := range s.targets {
		if missing[t.dpid] {
			targets, missing[t.dpid] = append(targets, t), false
			continue
		}
		c.enter(t)
		for _, x := range s.claims {
			c.dropShared(x)
		}
		delete(t.sets, s)
		c.change()
		b.deletes = true
	}
	for _, d := range switches {
		if !missing[d] {
			continue
		}
		c.unlock() // before Engine.mu
		t := e.target(d)
		c.enter(t)
		for _, x := range s.claims {
			c.addShared(x)
		}
		t.sets[s], t.step = struct{}{}, e.sets.step
		c.change()
		targets, missing[d] = append(targets, t), false
	}
	c.unlock()
	s.mu.Lock()
	s.targets = targets
	s.mu.Unlock()
	return changed
}
