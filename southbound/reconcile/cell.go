package reconcile

import (
	"cmp"
	"slices"
	"strings"

	"kvnet/southbound/flow"
)

// claim is what one owner wants at a key.
type claim struct {
	owner    flow.Owner
	actions  []flow.Action
	gotoTo   uint8
	foldable bool   // see isFoldable
	set      uint32 // the id of its ruleSet; 0: it is not shared
	announce *flow.Announcement
}

func (c claim) sameEffect(o claim) bool {
	return c.gotoTo == o.gotoTo && slices.Equal(c.actions, o.actions)
}

// shares reports whether c is a part of a rule that owners make together: each may add
// conjunctions to one match. Such a claim has no other actions.
func (c *claim) shares() bool {
	if len(c.actions) == 0 {
		return false
	}
	_, ok := c.actions[0].(flow.Conjunction)
	return ok
}

func (c claim) equal(o claim) bool {
	return c.sameEffect(o) && c.announce.Equal(o.announce)
}

// cell is one (table, priority, match) of a switch: its claims, and what the switch holds
// there. All claims are kept. If they conflict, the owner whose name sorts first wins;
// conjunctions of the others are added to its rule.
//
// There is a cell for each rule of each switch, millions in a large fleet, so it holds only what
// differs between switches and fills one size class of 48 bytes. What few cells need is in maps of
// the target.
type cell struct {
	t *target
	// spec is the claim that stands. If there is none, it is the last one, kept for its key.
	spec *ruleSpec

	want uint64 // cookie of the rule to install; 0: not computed or not installable

	// What the switch has acknowledged, if have is set.
	haveCookie uint64
	haveInPort uint32

	seen     uint16 // the reading that found its rule last
	wave     uint16 // of the target; its rule may be deleted when that is over
	claimed  bool   // spec is a claim
	multiple bool   // further claims are in target.otherClaims
	current  bool   // spec is what the switch has acknowledged; else that is in target.outdated
	missing  bool   // the rule waits for a port; target.missingOf names it
	have     bool
	inflight bool // a message about it is not answered yet
	dirty    bool // want and have may differ
	listed   bool // in the list of dirtyCells
}

func keyHash(c *cell) uint64 { return uint64(c.spec.hash) }

// winner is the claim that stands; nil if there is none.
func (c *cell) winner() *ruleSpec {
	if !c.claimed {
		return nil
	}
	return c.spec
}

// others are the claims after the winner, ascending by owner.
func (c *cell) others() []*ruleSpec {
	if !c.multiple {
		return nil
	}
	return c.t.otherClaims[c]
}

// claimCount is the number of claims.
func (c *cell) claimCount() int {
	if !c.claimed {
		return 0
	}
	return 1 + len(c.others())
}

// claim is the i-th claim, ascending by owner.
func (c *cell) claim(i int) *ruleSpec {
	if i == 0 {
		return c.spec
	}
	return c.others()[i-1]
}

// replaceClaim puts another claim of the same owner in the i-th place.
func (c *cell) replaceClaim(i int, s *ruleSpec) {
	if i == 0 {
		c.setSpec(s)
	} else {
		c.others()[i-1] = s
	}
}

// insertClaim makes s the i-th claim.
func (c *cell) insertClaim(i int, s *ruleSpec) {
	switch {
	case !c.claimed:
		c.claimed = true
		c.setSpec(s)
	case i == 0:
		c.setOthers(slices.Insert(c.others(), 0, c.spec))
		c.setSpec(s)
	default:
		c.setOthers(slices.Insert(c.others(), i-1, s))
	}
}

// removeClaim removes the i-th claim.
func (c *cell) removeClaim(i int) {
	switch others := c.others(); {
	case len(others) == 0:
		c.claimed = false
	case i == 0:
		c.setSpec(others[0])
		c.setOthers(slices.Delete(others, 0, 1))
	default:
		c.setOthers(slices.Delete(others, i-1, i))
	}
}

func (c *cell) setOthers(others []*ruleSpec) {
	if c.multiple = len(others) > 0; c.multiple {
		c.t.otherClaims[c] = others
	} else {
		delete(c.t.otherClaims, c)
	}
}

// setSpec changes spec, and keeps what the switch has acknowledged.
func (c *cell) setSpec(s *ruleSpec) {
	had := c.haveSpec()
	c.spec = s
	c.setHaveSpec(had)
}

// haveSpec is the claim whose rule the switch has acknowledged, or nil.
func (c *cell) haveSpec() *ruleSpec {
	if c.current {
		return c.spec
	}
	return c.t.outdated[c]
}

func (c *cell) setHaveSpec(s *ruleSpec) {
	t := c.t
	c.current = s == c.spec || s != nil && s.owner == c.spec.owner && s.equal(c.spec.claim)
	if s == nil || c.current {
		if delete(t.outdated, c); len(t.outdated) == 0 {
			t.outdated = nil // a map keeps the room of the largest change
		}
		return
	}
	if t.outdated == nil {
		t.outdated = map[*cell]*ruleSpec{}
	}
	t.outdated[c] = s
}

// haveOwner is the owner of the rule that the switch has acknowledged.
func (c *cell) haveOwner() flow.Owner {
	if s := c.haveSpec(); s != nil {
		return s.owner
	}
	return ""
}

// haveAnn is the announcement of the rule that the switch has acknowledged, or nil.
func (c *cell) haveAnn() *flow.Announcement {
	if s := c.haveSpec(); s != nil {
		return s.announce
	}
	return nil
}

// conflict reports whether the claim is for something else than what stands.
func (c *cell) conflict(i int) bool { return i > 0 && c.loses(c.claim(i)) }

// loses reports whether a claim neither agrees with the winner nor adds conjunctions to its rule.
func (c *cell) loses(x *ruleSpec) bool { return x.differs(c.spec) }

// differs reports whether two claims can't stand together. Those that can form equivalence classes.
func (s *ruleSpec) differs(o *ruleSpec) bool {
	return (!s.shares() || !o.shares()) && !s.sameEffect(o.claim)
}

// joins reports whether the claim is a part of the rule that stands.
func (c *cell) joins(i int) bool { return c.claim(i).shares() && c.spec.shares() }

// moreConflicts returns by how much the number of losing claims has grown, after one claim was removed and one added. Either
// may be nil, and so may before, the winner until then. Thousands of owners may share a cell, so their claims are read only if
// the winner has another effect now.
func (c *cell) moreConflicts(before, removed, added *ruleSpec) (n int) {
	if before == nil || !c.claimed {
		return 0
	}
	loses := func(x, winner *ruleSpec) int {
		if x != nil && x.differs(winner) {
			return 1
		}
		return 0
	}
	n = loses(added, before) - loses(removed, before)
	if c.spec != before && c.spec.differs(before) {
		for i := range c.claimCount() {
			n += loses(c.claim(i), c.spec) - loses(c.claim(i), before)
		}
	}
	return n
}

// find returns where an owner's claim is, or would be. It may have one of its own, and one from each set.
func (c *cell) find(o flow.Owner, set uint32) (int, bool) {
	if !c.claimed {
		return 0, false
	}
	compare := func(x *ruleSpec, o flow.Owner) int {
		return cmp.Or(strings.Compare(string(x.owner), string(o)), cmp.Compare(x.set, set))
	}
	if order := compare(c.spec, o); order >= 0 {
		return 0, order == 0
	}
	i, ok := slices.BinarySearchFunc(c.others(), o, compare)
	return i + 1, ok
}

// stands is the rule that stands, with ports by name: what the winner wants, and if that
// are conjunctions, those of all owners. They are in order, so that the cookie doesn't
// depend on who came first.
func (c *cell) stands() flow.Rule {
	r := c.spec.rule()
	if _, metered := meterOf(r.Actions); metered && c.t.meterless {
		r.Actions = r.Actions[1:]
	}
	if !c.spec.shares() {
		return r
	}
	r.Actions = slices.Clone(c.spec.actions)
	for _, x := range c.others() {
		if x.shares() {
			r.Actions = append(r.Actions, x.actions...)
		}
	}
	slices.SortFunc(r.Actions, func(a, b flow.Action) int {
		x, _ := a.(flow.Conjunction)
		y, _ := b.(flow.Conjunction)
		if x.ID != y.ID {
			return cmp.Compare(x.ID, y.ID)
		}
		return cmp.Or(cmp.Compare(x.Dimension, y.Dimension), cmp.Compare(x.Of, y.Of))
	})
	r.Actions = slices.Compact(r.Actions)
	return r
}

// groupCell is one group id of a switch.
type groupCell struct {
	t      *target
	id     uint32
	claims []groupClaim // ascending by owner

	missing string
	have    bool
	got     flow.Group // what the switch holds
	owner   flow.Owner // of what it holds

	round    uint32 // in which an owner claimed it last; of the goroutine of Engine.Run
	wave     uint16 // as that of a cell
	inflight bool
	dirty    bool
}

type groupClaim struct {
	owner flow.Owner
	group flow.Group
}

func (g *groupCell) winner() *groupClaim {
	if len(g.claims) == 0 {
		return nil
	}
	return &g.claims[0]
}

func (g *groupCell) find(o flow.Owner) (int, bool) {
	return slices.BinarySearchFunc(g.claims, o, func(x groupClaim, o flow.Owner) int {
		return strings.Compare(string(x.owner), string(o))
	})
}
