package switchsync

import (
	"hash/maphash"
	"sync"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
	"kvnet/southbound/reconcile/internal/ruleset"
)

var seed = maphash.MakeSeed()

// comparison computes a diff from the rules of a switch as they arrive. It neither keeps nor decodes a rule that is right.
type comparison struct {
	former   *diff
	full     bool // compare what the rules do, too
	expected []expectation
	byCookie map[uint64]int32 // index into expected
	encoder  ruleset.Encoder

	result         diff
	counts         Counts
	surprises      int // differences that former lacks
	markers        []flow.Rule
	foreignCookies []uint64
	foreignSlots   map[ruleset.Slot]bool
}

type expectation struct {
	claims       []ruleset.Rule
	slot         ruleset.Slot
	instructions uint64 // their hash
	age          time.Duration
	stateful     bool
	found        bool
	logs         bool // it was found in flow.TableLog
}

// comparisons are reused, because a new leader reads one switch after another.
var comparisons = sync.Pool{New: func() any { return &comparison{byCookie: map[uint64]int32{}} }}

// newComparison also shows each wanted flow to a function.
func newComparison(former *diff, full bool, visit func(*ruleset.Flow)) *comparison {
	c := comparisons.Get().(*comparison)
	c.former = former
	c.full = full
	for f := range former.target.Flows(ruleset.AllKeys) {
		visit(f)
		if f.Missing == "" {
			c.byCookie[f.Cookie] = int32(len(c.expected))
			c.expected = append(c.expected, expectation{
				claims: f.Claims, slot: f.Slot, instructions: maphash.Bytes(seed, f.Instructions), stateful: f.Stateful,
			})
		}
	}
	c.result = diff{target: former.target, unresolved: former.unresolved, conflicts: former.conflicts, backoffs: former.backoffs}
	return c
}

func (c *comparison) recycle() {
	clear(c.expected)
	clear(c.byCookie)
	*c = comparison{expected: c.expected[:0], byCookie: c.byCookie}
	comparisons.Put(c)
}

// rule takes in a rule of the switch.
func (c *comparison) rule(f *openflow.FlowStats) {
	switch i, wanted := c.byCookie[f.Cookie]; {
	case wanted:
		c.check(&c.expected[i], f)
	case !ruleset.OwnCookie(f.Cookie):
		c.foreignCookies = append(c.foreignCookies, f.Cookie)
		put(&c.foreignSlots, ruleset.SlotOf(f.Table, f.Priority, f.MatchBytes), true)
	case f.Table == flow.TableGwEmptyZones:
		if m, err := wire.DecodeMatch(f.MatchBytes); err == nil {
			c.markers = append(c.markers, flow.Rule{Table: f.Table, Priority: f.Priority, Match: m})
		}
	default:
		c.unwanted(f)
	}
}

// check compares a rule that has a wanted cookie. If it is wrong in the right slot, adding the rule again corrects it.
func (c *comparison) check(x *expectation, f *openflow.FlowStats) {
	if ruleset.SlotOf(f.Table, f.Priority, f.MatchBytes) != x.slot {
		if reported := c.encoder.Reported(f); reported.Slot != x.slot {
			c.result.strays = append(c.result.strays, reported)
			c.surprises++
			return
		}
	}
	if f.Idle == 0 && f.Hard == 0 && (!c.full || c.sameEffect(x, f)) {
		x.found = true
		x.logs = f.Table == flow.TableLog
		x.age = f.Duration
		c.counts.add(f.Table, 1)
	}
}

func (c *comparison) sameEffect(x *expectation, f *openflow.FlowStats) bool {
	if maphash.Bytes(seed, f.InstructionBytes) == x.instructions {
		return true
	}
	// A switch may write an action in another way than kvnet does.
	var got, want flow.Rule
	var gotErr, wantErr error
	got.Actions, got.Goto, gotErr = wire.DecodeInstructions(f.InstructionBytes)
	want.Actions, want.Goto, wantErr = wire.DecodeInstructions(c.result.target.Flow(x.claims).Instructions)
	return gotErr == nil && wantErr == nil && got.SameEffect(want)
}

// unwanted keeps what was known of a rule: if its owner is refused again, it stays.
func (c *comparison) unwanted(f *openflow.FlowStats) {
	if _, repeated := c.result.removals[f.Cookie]; repeated {
		c.result.strays = append(c.result.strays, c.encoder.Reported(f))
		return
	}
	r, known := c.former.removals[f.Cookie]
	if !known || r.Table != f.Table {
		r = removal{Flow: c.encoder.Reported(f)}
		c.surprises++
	}
	put(&c.result.removals, f.Cookie, r)
	c.counts.add(f.Table, 1)
}

func (c *comparison) compareGroups(groups []openflow.GroupEntry) {
	target := c.result.target
	installed := map[uint32]*flow.Group{}
	for _, id := range target.GroupIDs() {
		installed[id] = nil
	}
	for _, g := range groups {
		if ruleset.OwnGroup(g.Group.ID) {
			g.Group.Switch = target.Switch
			installed[g.Group.ID] = &g.Group
			c.counts.Groups++
		}
	}
	for id, g := range installed {
		change, known := c.former.groups[id]
		change.installed = g
		c.result.setGroup(target, id, change)
		if _, differs := c.result.groups[id]; differs && !known {
			c.surprises++
		}
	}
}

// finish completes the result, and returns the flows that the switch was thought to have.
func (c *comparison) finish() (lost []*ruleset.Flow) {
	if missing := len(c.expected) - c.counts.Rules; missing > 0 {
		c.result.additions = make(map[uint64]*ruleset.Flow, missing)
		lost = make([]*ruleset.Flow, 0, missing)
	}
	for i := range c.expected {
		if x := &c.expected[i]; !x.found {
			f := c.result.target.Flow(x.claims)
			put(&c.result.additions, f.Cookie, f)
			if c.former.installed(f) {
				lost = append(lost, f)
			}
		}
	}
	for cookie, r := range c.former.removals {
		if _, found := c.result.removals[cookie]; !found {
			lost = append(lost, r.Flow)
		}
	}
	c.surprises += len(lost)
	return lost
}

// wanted is Reading.Wanted.
func (c *comparison) wanted(yield func(*ruleset.Flow, time.Duration) bool) {
	f := ruleset.Flow{Stateful: true}
	for _, x := range c.expected {
		f.Claims = x.claims
		f.Slot = x.slot
		if x.found && x.stateful && !yield(&f, x.age) {
			return
		}
	}
}
