package reconcile

import (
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
	groups *[]*groupCell // nil: none, as nearly all owners have
	waits  bool          // it is in Engine.waiting
	next   *owned        // of the same unit
}

// compute makes the claims of a unit's owners equal to what its handler says. It
// reports whether anything changed.
func (e *Engine) compute(u *unit, b *batch) (changed bool) {
	return e.claim(u, b, func(give desired.Give) { e.units.Compute(u, give) })
}

// claim makes the claims of a unit's owners equal to what compute gives.
func (e *Engine) claim(u *unit, b *batch, compute func(desired.Give)) (changed bool) {
	before := u.Data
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
		compute(func(o flow.Owner, set flow.Set, waiting []desired.Waiting) {
			e.metrics.recomputed.Inc()
			x := take(o)
			if e.replace(x, set, desired.ProblemsOf(set, waiting), b) {
				changed = true
			}
			if len(x.cells) != 0 || x.groups != nil || x.waits {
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
	old := *x
	e.specs = internerFor(set.Rules)
	x.cells, x.groups = c.rules(set.Rules), nil
	e.specs = nil
	if groups := c.groups(set.Groups); len(groups) > 0 {
		some := groups // only this one needs a place of its own
		x.groups = &some
	}
	c.drop(&old)
	c.unlock()
	return changed
}

// claimer changes the claims of one owner. What the owner claims in the present
// round is marked with it: what it claimed before and has no such mark goes.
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

// rules claims rules, of which no two have the same switch and key.
func (c *claimer) rules(rules []flow.Rule) []*cell {
	if len(rules) == 0 {
		return nil
	}
	out := make([]*cell, 0, len(rules))
	for i := range rules {
		r := &rules[i]
		if c.at == nil || c.at.dpid != r.Switch {
			c.unlock() // before Engine.mu
			c.enter(c.e.target(r.Switch))
		}
		x, changed, conflict := c.at.setClaim(packKey(r.Table, r.Priority, &r.Match),
			claim{owner: c.owner, actions: r.Actions, gotoTo: r.Goto, announce: r.Announce, round: c.e.round})
		out = append(out, x)
		if changed {
			c.change()
			c.at.grown()
		}
		if conflict {
			c.b.contested[x] = r
		}
	}
	return out
}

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

// drop ends the claims that the owner has no longer.
func (c *claimer) drop(old *owned) {
	for _, x := range old.cells {
		// Only this goroutine writes claims, so it reads them without a lock.
		if i, ok := x.find(c.owner); !ok || x.claim(i).round != c.e.round {
			c.enter(x.t)
			x.t.dropClaim(x, c.owner)
			c.change()
			c.b.cells = append(c.b.cells, x)
		}
	}
	if old.groups == nil {
		return
	}
	for _, x := range *old.groups {
		if x.round != c.e.round {
			c.enter(x.t)
			x.t.dropGroup(x, c.owner)
			c.change()
			c.b.groups = append(c.b.groups, x)
		}
	}
}
