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
type cell struct {
	t      *target
	key    key     // the port of the match still by name
	next   *cell   // with the same hash
	claims []claim // ascending by owner

	want    uint64 // cookie of the rule to install; 0: not computed or not installable
	missing string // the port that the rule waits for

	// What the switch has acknowledged, if have is set.
	haveCookie uint64
	haveOwner  flow.Owner
	haveAnn    *flow.Announcement
	haveInPort uint32

	round    uint32 // in which an owner claimed it last; of the goroutine of Engine.Run
	seen     uint16 // the reading that found its rule last
	wave     uint16 // of the target; its rule may be deleted when that is over
	have     bool
	inflight bool // a message about it is not answered yet
	dirty    bool // want and have may differ
	listed   bool // in the list of dirtyCells
}

// winner is the claim that stands; nil if there is none.
func (c *cell) winner() *claim {
	if len(c.claims) == 0 {
		return nil
	}
	return &c.claims[0]
}

// conflict reports whether the claim is for something else than what stands.
func (c *cell) conflict(i int) bool {
	return i > 0 && !c.joins(i) && !c.claims[i].sameEffect(c.claims[0])
}

// joins reports whether the claim is a part of the rule that stands.
func (c *cell) joins(i int) bool { return c.claims[i].shares() && c.claims[0].shares() }

// conflicts counts the claims that lose against the winner.
func (c *cell) conflicts() (n int) {
	for i := range c.claims {
		if c.conflict(i) {
			n++
		}
	}
	return n
}

func (c *cell) find(o flow.Owner) (int, bool) {
	return slices.BinarySearchFunc(c.claims, o, func(x claim, o flow.Owner) int {
		return strings.Compare(string(x.owner), string(o))
	})
}

// stands is the rule that stands, with ports by name: what the winner wants, and if that
// are conjunctions, those of all owners. They are in order, so that the cookie doesn't
// depend on who came first.
func (c *cell) stands() flow.Rule {
	r := c.rule(c.winner())
	if _, metered := meterOf(r.Actions); metered && c.t.meterless {
		r.Actions = r.Actions[1:]
	}
	if !c.claims[0].shares() {
		return r
	}
	r.Actions = nil
	for i := range c.claims {
		if c.claims[i].shares() {
			r.Actions = append(r.Actions, c.claims[i].actions...)
		}
	}
	slices.SortFunc(r.Actions, func(a, b flow.Action) int {
		x, _ := a.(flow.Conjunction)
		y, _ := b.(flow.Conjunction)
		return cmp.Or(cmp.Compare(x.ID, y.ID), cmp.Compare(x.Dimension, y.Dimension), cmp.Compare(x.Of, y.Of))
	})
	r.Actions = slices.Compact(r.Actions)
	return r
}

// rule is what a claim wants, with ports by name.
func (c *cell) rule(x *claim) flow.Rule {
	return flow.Rule{Table: c.key.table, Priority: c.key.priority, Match: c.key.match(), Actions: x.actions, Goto: x.gotoTo}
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

	round    uint32 // as that of a cell
	wave     uint16 // likewise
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
