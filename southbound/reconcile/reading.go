package reconcile

import (
	"bytes"
	"hash/maphash"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

// reading compares the rules of kvnet's that a switch holds with what should be there:
// first each rule that was read, then each cell. t.mu is held by whoever calls its
// methods, but others may change claims in between. No message is in flight from its
// beginning to its end, so that what the switch holds doesn't change meanwhile.
type reading struct {
	t          *target
	number     uint16
	full       bool // compare also what the rules do
	repairs    int
	decoded    int // matches
	responders []readResponder
	match      flow.Match // of the present rule
}

type readResponder struct {
	key    responderKey
	c      *cell
	recent bool
}

func (t *target) beginReading(full bool) *reading {
	t.strays = nil
	t.readings++
	t.expectFolded()
	return &reading{t: t, number: t.readings, full: full}
}

// rule takes in a rule that was read.
func (r *reading) rule(f *openflow.FlowStats) {
	t := r.t
	if !own(f.Cookie) || f.Table == flow.TableGwEmptyZones || r.confirmsFolded(f) { // for that table, see readZones
		return
	}
	c := t.cookies.wanting(f.Cookie)
	if c == nil {
		// A change that is still to be sent may have taken the cookie from the cell
		// whose rule this is.
		if h := t.cookies.holder(f.Cookie); h != nil {
			h.seen = r.number
		} else {
			t.orphans[orphan{f.Table, f.Cookie}] = struct{}{}
			r.repairs++
		}
		return
	}
	if f.Idle != 0 || f.Hard != 0 || !r.hasKeyOf(c, f) || r.full && !t.sameEffect(c, f) {
		return // counted below as absent: adding it again puts it right
	}
	if c.seen == r.number && c.haveCookie != f.Cookie {
		// Its rule under the number that its port had before is there too.
		t.orphans[orphan{f.Table, c.haveCookie}] = struct{}{}
		r.repairs++
	}
	c.seen = r.number
	t.hold(c, f.Cookie)
	c.haveInPort = t.inPort(c)
	if w := c.winner(); w != nil {
		t.respond(c, w)
		if w.announce != nil {
			r.responders = append(r.responders, readResponder{responderOf(w.announce), c, f.Duration < recent})
		}
	}
}

// hasKeyOf reports whether a rule that was read has the key of a cell, and notes a stray if it has another one.
// Switches return the same bytes for a match each time, so only the first of them are decoded.
func (r *reading) hasKeyOf(c *cell, f *openflow.FlowStats) bool {
	t, m := r.t, &r.match
	digest := matchDigest(f, t.inPort(c))
	if digest == c.spec.verified.Load() && !c.missing {
		return true
	}
	r.decoded++
	if wire.DecodeMatchInto(m, f.MatchBytes) != nil {
		return false
	}
	if !t.sameKey(c, f, m) {
		// A copy of one of our rules under another key: deleting by cookie would hit
		// the right one as well.
		t.strays = append(t.strays, stray{flow.Key{Table: f.Table, Priority: f.Priority, Match: *m},
			openflow.EncodedRule{Table: f.Table, Priority: f.Priority, Match: slices.Clone(f.MatchBytes)}})
		r.repairs++
		return false
	}
	c.spec.verified.Store(digest)
	return true
}

// matchDigest hashes the key of a rule that was read, and the port number that it should match. It is never 0.
func matchDigest(f *openflow.FlowStats, inPort uint32) uint32 {
	rest := uint64(inPort)<<32 | uint64(f.Table)<<16 | uint64(f.Priority)
	return max(1, uint32(maphash.Comparable(hashSeed, [2]uint64{maphash.Bytes(hashSeed, f.MatchBytes), rest})))
}

// rest looks at a cell when all rules were read: one that wasn't is gone.
func (r *reading) rest(c *cell) {
	switch {
	case c.have && c.seen != r.number:
		r.repairs++
		r.t.absent(c)
		r.t.dirty.mark(c)
	case c.have && c.dirty && c.want == c.haveCookie && !c.missing && c.claimed:
		r.t.dirty.clear(c)
	}
}

// sameKey reports whether a rule that was read has the key of the cell.
func (t *target) sameKey(c *cell, f *openflow.FlowStats, m *flow.Match) bool {
	if f.Table != c.spec.key.table || f.Priority != c.spec.key.priority {
		return false
	}
	want, missing := t.ports.match(c.spec.key.match())
	return missing == "" && want == *m
}

// sameEffect reports whether a rule that was read does what the cell wants.
func (t *target) sameEffect(c *cell, f *openflow.FlowStats) bool {
	if c.winner() == nil {
		return true
	}
	if e, err := t.encode(c); err == nil && bytes.Equal(e.Instructions, f.InstructionBytes) {
		return true // as Open vSwitch gives them back
	}
	want := c.stands()
	a, missing := t.ports.actions(want.Actions)
	actions, table, err := wire.DecodeInstructions(f.InstructionBytes)
	return missing == "" && err == nil && flow.Rule{Actions: a, Goto: want.Goto}.SameEffect(flow.Rule{Actions: actions, Goto: table})
}
