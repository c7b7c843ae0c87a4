package switchsync

import (
	"sync"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// comparison computes a diff from the rules of a switch as they arrive. It neither keeps nor decodes a rule that is right.
type comparison struct {
	former  *diff
	assumed bool // former is a follower's, so all unwanted rules and groups are an earlier leader's
	// partial says that only some wanted flows are expected one by one. rest is the checksum of the others, less those that have arrived.
	partial  bool
	rest     checksum
	expected []expectation
	byCookie map[uint64]int32 // index into expected
	encoder  ruleset.Encoder

	result         diff
	counts         Counts
	seen           int // rules of any kind
	surprises      int // differences that former lacks
	reencoded      []ruleset.Rule
	markers        []flow.Rule
	foreignCookies []uint64
	foreignSlots   map[ruleset.Slot]bool
}

type expectation struct {
	claims   []ruleset.Rule
	slot     ruleset.Slot
	sum      checksum
	age      time.Duration
	stateful bool
	found    bool
	logs     bool // it was found in flow.TableLog
}

// comparisons are reused, because a new leader reads one switch after another.
var comparisons = sync.Pool{New: func() any { return &comparison{byCookie: map[uint64]int32{}} }}

func newComparison(former *diff) *comparison {
	c := comparisons.Get().(*comparison)
	c.former = former
	return c
}

// expect adds a wanted flow to those that are compared one by one.
func (c *comparison) expect(f *ruleset.Flow) {
	if f.Missing != "" {
		return
	}
	sum := checksumOf(f)
	c.rest -= sum
	c.byCookie[f.Cookie] = int32(len(c.expected))
	c.expected = append(c.expected, expectation{claims: f.Claims, slot: f.Slot, sum: sum, stateful: f.Stateful})
}

// begin follows the last call of expect.
func (c *comparison) begin() {
	c.result = c.former.settled()
	c.rest += c.former.wanted
}

// mismatch reports whether the rules that were not compared one by one differ from the wanted ones.
func (c *comparison) mismatch() bool { return c.partial && c.rest != 0 }

func (c *comparison) recycle() {
	clear(c.expected)
	clear(c.byCookie)
	*c = comparison{expected: c.expected[:0], byCookie: c.byCookie}
	comparisons.Put(c)
}

// rule takes in a rule of the switch.
func (c *comparison) rule(f *openflow.FlowStats) {
	c.seen++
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
	case c.partial && c.former.removals[f.Cookie].Flow == nil:
		c.rest -= reportedChecksum(f)
		c.counts.add(f.Table, 1)
	default:
		c.unwanted(f)
	}
}

// check compares a rule that has a wanted cookie. If it is wrong in the right slot, adding the rule again corrects it.
func (c *comparison) check(x *expectation, f *openflow.FlowStats) {
	if reportedChecksum(f) != x.sum {
		if stray := c.stray(x, f); stray != nil {
			c.result.strays = append(c.result.strays, stray)
			c.surprises++
			return
		}
		if f.Idle != 0 || f.Hard != 0 || !c.sameEffect(x, f) {
			return
		}
		c.reencoded = append(c.reencoded, x.claims[0])
	}
	x.found = true
	x.logs = f.Table == flow.TableLog
	x.age = f.Duration
	c.counts.add(f.Table, 1)
}

// stray returns a rule if it is not in the expected slot.
func (c *comparison) stray(x *expectation, f *openflow.FlowStats) *ruleset.Flow {
	if ruleset.SlotOf(f.Table, f.Priority, f.MatchBytes) == x.slot {
		return nil
	}
	if reported := c.encoder.Reported(f); reported.Slot != x.slot {
		return reported
	}
	return nil
}

func (c *comparison) sameEffect(x *expectation, f *openflow.FlowStats) bool {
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
	if !known || c.assumed || r.Table != f.Table {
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
		if c.assumed {
			change = groupChange{}
		}
		change.installed = g
		c.result.setGroup(target, id, change)
		if _, differs := c.result.groups[id]; differs && !known {
			c.surprises++
		}
	}
}

// finish completes the result, and returns the flows that the switch was thought to have.
func (c *comparison) finish() (lost []*ruleset.Flow) {
	c.result.reencoded = ruleset.KeysOf(c.reencoded)
	if missing := len(c.expected) - c.counts.Rules; missing > 0 && !c.result.empty {
		c.result.additions = make(map[uint64]*ruleset.Flow, missing)
		lost = make([]*ruleset.Flow, 0, missing)
	}
	for i := range c.expected {
		if x := &c.expected[i]; !x.found && (x.stateful || !c.result.empty) {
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
