package reconcile

import (
	"context"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// unit is an object, or a part of one, with what its owners have claimed.
type unit = state.Unit[*owned]

// owned is what one owner has claimed.
type owned struct {
	owner  flow.Owner
	cells  []*cell
	shared []*sharedClaim
	groups *[]*groupCell // nil: none, as nearly all owners have
	waits  bool          // it is in Engine.waiting
	next   *owned        // of the same unit
}

// compute makes the claims of a unit's owners equal to what its handler says. It
// reports whether anything changed.
func (e *Engine) compute(u *unit, b *batch) (changed bool) {
	if s, ok := u.Part.(*ruleSet); ok {
		return !u.Gone() && e.follow(s, b)
	}
	return e.claim(u, b, func(give desired.Give) { e.units.Compute(u, give) })
}

// output is one call of a unit's Give.
type output struct {
	owner   flow.Owner
	set     flow.Set
	waiting []desired.Waiting
}

// computed is a unit with all that its handler gave.
type computed struct {
	unit      *unit
	outputs   []output
	unchanged []flow.Owner // whose outputs are left out
}

// replay gives the outputs again.
func (c computed) replay(give desired.Give) {
	for _, o := range c.outputs {
		give(o.owner, o.set, o.waiting)
	}
}

// computeAll is compute for units without claims, until ctx ends. Handlers take as long as claims do, so they
// run ahead in a second goroutine, which is the only user of e.units meanwhile.
func (e *Engine) computeAll(ctx context.Context, units []*unit, b *batch) {
	portions := make(chan []computed, 2)
	go func() {
		defer close(portions)
		for len(units) > 0 && ctx.Err() == nil {
			var some []computed
			for size := 0; size < portion && len(units) > 0; size++ {
				c := computed{unit: units[0]}
				units = units[1:]
				e.units.Compute(c.unit, func(o flow.Owner, set flow.Set, waiting []desired.Waiting) {
					c.outputs = append(c.outputs, output{o, set, waiting})
					size += len(set.Rules)
				})
				if len(c.outputs) > 0 {
					some = append(some, c)
				}
			}
			portions <- some
		}
	}()
	for some := range portions {
		for _, c := range some {
			e.claim(c.unit, b, c.replay)
		}
	}
}

// claim makes the claims of a unit's owners equal to what compute gives, except for those that are known to be unchanged.
func (e *Engine) claim(u *unit, b *batch, compute func(desired.Give), unchanged ...flow.Owner) (changed bool) {
	e.objects.mu.Lock()
	defer e.objects.mu.Unlock()
	before := u.Data
	defer e.objects.update(u, before != nil)
	u.Data = nil
	last := &u.Data
	take := func(o flow.Owner) *owned {
		for at := &before; *at != nil; at = &(*at).next {
			if x := *at; x.owner == o {
				*at = x.next
				return x
			}
		}
		return &owned{owner: o}
	}
	if !u.Gone() {
		for _, o := range unchanged {
			x := take(o)
			x.next, *last = nil, x
			last = &x.next
		}
		compute(func(o flow.Owner, set flow.Set, waiting []desired.Waiting) {
			e.metrics.recomputed.Inc()
			x := take(o)
			if e.replace(x, set, desired.ProblemsOf(set, waiting), b) {
				changed = true
			}
			if len(x.cells)+len(x.shared) != 0 || x.groups != nil || x.waits {
				x.next, *last = nil, x
				last = &x.next
			}
		})
	}
	for x := before; x != nil; x = x.next {
		if e.replace(x, flow.Set{}, nil, b) {
			changed = true
		}
	}
	return changed
}

// replace makes the claims of an owner equal to a set.
func (e *Engine) replace(x *owned, set flow.Set, waiting []*model.Problem, b *batch) (changed bool) {
	set, conflicts := mergeDuplicates(set)
	for _, conflict := range conflicts {
		e.log.Error("an owner's rules conflict with each other", "owner", x.owner, "not_installed", conflict)
		waiting = append(waiting,
			model.Problemf(model.CodeWaiting, model.Ref{}, "a fix in kvnet: %s conflicts with another one of this owner", conflict))
	}
	if x.waits || len(waiting) > 0 {
		x.waits = len(waiting) > 0
		e.mu.Lock()
		if x.waits {
			e.waiting[x.owner] = waiting
		} else {
			delete(e.waiting, x.owner)
		}
		e.mu.Unlock()
	}
	e.round++
	c := claimer{e: e, b: b, owner: x.owner, changed: &changed}
	oldGroups := x.groups
	own, shared := splitShared(set.Rules)
	e.specs = internerFor(own)
	x.cells, x.groups = c.rules(own, x.cells), nil
	e.specs = interner{}
	x.shared = c.shared(shared, x.shared)
	if groups := c.groups(set.Groups); len(groups) > 0 {
		some := groups // only this one needs a place of its own
		x.groups = &some
	}
	if oldGroups != nil {
		c.dropGroups(*oldGroups)
	}
	c.unlock()
	return changed
}

// holds reports whether the owner claims exactly these rules, in this order, and neither has groups nor waits.
func (x *owned) holds(rules []flow.Rule) bool {
	own, shared := splitShared(rules)
	is := func(s *ruleSpec, r *flow.Rule) bool {
		return s.is(packKey(r.Table, r.Priority, &r.Match), claim{actions: r.Actions, gotoTo: r.Goto, announce: r.Announce})
	}
	sameOwn := func(c *cell, r flow.Rule) bool {
		i, ok := c.find(x.owner, 0)
		return ok && c.t.dpid == r.Switch && is(c.claim(i), &r)
	}
	sameShared := func(s *sharedClaim, r flow.Rule) bool {
		return s.set.scope == r.Shared.Scope && slices.Equal(s.except, r.Shared.Except) && is(s.spec, &r)
	}
	return x.groups == nil && !x.waits && slices.EqualFunc(x.cells, own, sameOwn) && slices.EqualFunc(x.shared, shared, sameShared)
}

// splitShared returns the rules that name their switch, and the others.
func splitShared(rules []flow.Rule) (own, shared []flow.Rule) {
	isShared := func(r flow.Rule) bool { return r.Shared != nil }
	first := slices.IndexFunc(rules, isShared)
	if first < 0 {
		return rules, nil
	}
	if !slices.ContainsFunc(rules[first:], func(r flow.Rule) bool { return r.Shared == nil }) {
		return rules[:first], rules[first:]
	}
	for _, r := range rules {
		if isShared(r) {
			shared = append(shared, r)
		} else {
			own = append(own, r)
		}
	}
	return own, shared
}

// claimer changes the claims of one owner.
type claimer struct {
	e       *Engine
	b       *batch
	owner   flow.Owner
	changed *bool
	at      *target // locked, and staged; nil: none
}

// enter locks a target. It stays locked until another is entered.
func (c *claimer) enter(t *target) {
	if t == c.at {
		return
	}
	c.unlock()
	c.b.stage(t)
	t.mu.Lock()
	c.at = t
}

func (c *claimer) unlock() {
	if c.at != nil {
		c.at.mu.Unlock()
		c.at = nil
	}
}

// change notes that the claims on the present target have changed.
func (c *claimer) change() {
	*c.changed = true
	c.b.touch(c.at)
}

// rules claims rules, of which no two have the same switch and key, in place of the claims on old. It modifies old.
func (c *claimer) rules(rules []flow.Rule, old []*cell) (out []*cell) {
	if len(rules) > 0 {
		out = make([]*cell, len(rules))
	}
	var k key
	again := map[*cell]bool{} // claimed by lookup, and so perhaps at another position in old
	for i := range rules {
		r := &rules[i]
		if !repeatsKey(rules, i) {
			k = packKey(r.Table, r.Priority, &r.Match)
		}
		x := claim{owner: c.owner, actions: r.Actions, gotoTo: r.Goto, announce: r.Announce}
		if i < len(old) && c.keeps(old[i], r.Switch, k, x) {
			out[i], old[i] = old[i], nil
			continue
		}
		out[i] = c.rule(r, k, x)
		if len(old) > 0 {
			again[out[i]] = true
		}
	}
	for _, x := range old {
		if x != nil && !again[x] {
			c.enter(x.t)
			x.t.dropClaim(x, c.owner, 0)
			c.change()
			c.b.cells = append(c.b.cells, x)
		}
	}
	return out
}

// keeps reports whether a cell has this claim already. Most of a recomputed set is as before and in the same
// order, so most switches are neither locked nor searched. Only this goroutine writes claims, so it needs no lock.
func (c *claimer) keeps(old *cell, d model.DPID, k key, x claim) bool {
	if old.t.dpid != d {
		return false
	}
	i, ok := old.find(c.owner, 0)
	return ok && old.claim(i).is(k, x) && c.e.specs.adopt(old.claim(i))
}

// rule claims one rule.
func (c *claimer) rule(r *flow.Rule, k key, x claim) *cell {
	if c.at == nil || c.at.dpid != r.Switch {
		c.unlock() // before Engine.mu
		c.enter(c.e.target(r.Switch))
	}
	c.e.zoneUsers.add(r.Switch, r.Actions)
	at, changed, conflict := c.at.setClaim(k, x)
	if changed {
		c.change()
		c.at.grown()
	}
	if conflict {
		c.b.contested[at] = r
	}
	return at
}

// groups claims groups, and marks them with the present round.
func (c *claimer) groups(groups []flow.Group) (out []*groupCell) {
	for _, g := range groups {
		if c.at == nil || c.at.dpid != g.Switch {
			c.unlock()
			c.enter(c.e.target(g.Switch))
		}
		changed, conflict := c.at.setGroup(c.owner, g)
		x := c.at.groups[g.ID]
		if x.round != c.e.round {
			x.round = c.e.round
			out = append(out, x)
		}
		if changed {
			c.change()
		}
		if conflict {
			c.b.contestedGroups[x] = struct{}{}
		}
	}
	return out
}

// dropGroups ends the claims on those of old that were not claimed in the present round.
func (c *claimer) dropGroups(old []*groupCell) {
	for _, x := range old {
		if x.round != c.e.round {
			c.enter(x.t)
			x.t.dropGroup(x, c.owner)
			c.change()
			c.b.groups = append(c.b.groups, x)
		}
	}
}

// oneUnitPerPort runs all functions for a port together. They read much the same, which is then recorded once.
func oneUnitPerPort(handlers []desired.Handler) []desired.Handler {
	var others, ofPorts []desired.Each
	for _, h := range handlers {
		for _, e := range h.Each {
			if e.Subjects.AreObjects(model.KindPort) {
				ofPorts = append(ofPorts, e)
			} else {
				others = append(others, e)
			}
		}
	}
	all := desired.Each{Subjects: state.Objects(model.KindPort), Compute: func(db state.View, s state.Subject, give desired.Give) {
		for _, e := range ofPorts {
			e.Compute(db, s, give)
		}
	}}
	return []desired.Handler{{Each: append(others, all)}}
}
