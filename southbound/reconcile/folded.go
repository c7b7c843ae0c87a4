package reconcile

import (
	"bytes"
	"iter"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// A shared rule is folded on a switch where it needs no attention: it has no cell there. It is then the only claim at
// its key, and the switch holds it, unless the switch has never been read. Whatever concerns it first unfolds it into
// an ordinary cell, and the worker folds that again later. All methods in this file are called with t.mu held.

// isFoldable reports whether nothing but the switch needs to know where a rule is installed.
func isFoldable(r *flow.Rule) bool {
	for a := range flow.Deep(r.Actions) {
		switch a.(type) {
		case flow.Meter, flow.ToGroup, flow.CT:
			return false
		}
		if flow.PortOf(a) == flow.Controller {
			return false
		}
	}
	return r.Announce == nil && r.Match.InPort == flow.Port{}
}

// folded yields the folded claims of a set.
func (t *target) folded(s *ruleSet) iter.Seq[*sharedClaim] {
	return func(yield func(*sharedClaim) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		for _, x := range s.claims {
			if x.appliesTo(t) && t.findCell(x.spec) == nil && !yield(x) {
				return
			}
		}
	}
}

// foldedAt returns the folded claim with the key of s, which has no cell. Only the planner may call it.
func (t *target) foldedAt(s *ruleSpec) *sharedClaim {
	if len(t.sets) == 0 {
		return nil
	}
	for _, x := range t.e.sets.byKey[s.hash] {
		if _, included := t.sets[x.set]; included && x.appliesTo(t) && x.spec.key == s.key {
			return x
		}
	}
	return nil
}

// encodeFolded returns the rule of a folded claim, as encode does. The cookie is 0 if it cannot be installed.
func (t *target) encodeFolded(x *sharedClaim) (openflow.EncodedRule, uint64) {
	c := cell{t: t, spec: x.spec, claimed: true}
	e, cookie, _ := t.encoding(&c) // its cell will report the error
	return e, cookie
}

// unfold makes the cell of a folded claim.
func (t *target) unfold(x *sharedClaim) *cell {
	c := &cell{t: t, spec: x.spec, claimed: true}
	t.cells.Add(c)
	t.index(c)
	t.claims++
	t.unfolded++
	_, cookie := t.encodeFolded(x)
	seen := t.expected[cookie].seen
	delete(t.expected, cookie)
	if !t.wasRead && !seen {
		t.renew(c)
		t.setWant(c, cookie)
		return c
	}
	c.have, c.current = true, true // and it is counted already
	t.hold(c, cookie)
	t.setWant(c, cookie)
	if c.seen = t.readings; !seen {
		c.seen--
	}
	return c
}

// unfoldPort unfolds the installed rules that name a port, before its number changes.
func (t *target) unfoldPort(name string) {
	for s := range t.sets {
		s.mu.RLock()
		named := s.ports[name] > 0
		s.mu.RUnlock()
		if named && t.wasRead {
			for x := range t.folded(s) {
				t.unfold(x)
			}
		}
	}
}

// unfoldRemoved unfolds the rules that the switch has reported as removed.
func (t *target) unfoldRemoved() {
	for cookie := range t.suspects {
		if _, deleted := t.deleted[cookie]; deleted || t.cookies.holder(cookie) != nil {
			continue
		}
		for s := range t.sets {
			for x := range t.folded(s) {
				_, cookie := t.encodeFolded(x)
				if _, removed := t.suspects[cookie]; removed {
					t.unfold(x)
				}
			}
		}
		return
	}
}

// fold drops the cells of shared rules that need no attention. It looks at all cells, so it waits until that pays.
// A folded cell keeps its fields for those who still look at it.
func (t *target) fold() {
	if 8*t.unfolded <= t.cells.Len() {
		return
	}
	t.unfolded = 0
	t.lookupMu.Lock()
	defer t.lookupMu.Unlock()
	t.all(func(c *cell) {
		settled := c.have && c.current && !c.dirty && !c.inflight && !c.missing && c.want == c.haveCookie
		if settled && c.claimed && c.spec.foldable && !c.multiple && t.cookies.holder(c.want) == c {
			t.unindex(c)
			t.cookies.installed.Remove(c)
			t.cells.Remove(c)
			t.claims--
		}
	})
	t.cookies.shrink()
}

// size estimates how many rules the switch should have.
func (t *target) size() int {
	n := t.cells.Len()
	for s := range t.sets {
		s.mu.RLock()
		n += len(s.claims)
		s.mu.RUnlock()
	}
	return n
}

// standIn returns a cell that describes a folded claim, for reading only.
func (t *target) standIn(x *sharedClaim) *cell {
	c := &cell{t: t, spec: x.spec, claimed: true, have: t.wasRead, current: t.wasRead, want: 1, haveCookie: 1}
	c.missing = !t.wasRead && t.missingOf(c) != ""
	return c
}

// everyCell is cellsIn with stand-ins for the folded claims of some owners.
func (t *target) everyCell(picks func(flow.Owner) bool) iter.Seq2[uint64, *cell] {
	return func(yield func(uint64, *cell) bool) {
		cells := slices.Collect(t.cells.All())
		for s := range t.sets {
			for x := range t.folded(s) {
				if picks(x.spec.owner) {
					cells = append(cells, t.standIn(x))
				}
			}
		}
		for _, c := range cells {
			if !yield(keyHash(c), c) {
				return
			}
		}
	}
}

func anyOwner(flow.Owner) bool { return true }

// expectation is a folded claim during a reading.
type expectation struct {
	claim *sharedClaim
	seen  bool
}

// expectFolded lists the folded claims by cookie, so that a reading needs no cells for those that it finds.
func (t *target) expectFolded() {
	t.expected, t.deleted = nil, nil
	if len(t.sets) > 0 {
		t.expected = make(map[uint64]expectation, t.size()-t.cells.Len())
	}
	for s := range t.sets {
		for x := range t.folded(s) {
			if _, cookie := t.encodeFolded(x); cookie != 0 {
				t.expected[cookie] = expectation{claim: x}
			} else {
				t.unfold(x)
			}
		}
	}
}

// confirmsFolded reports whether a rule that was read is a folded one. If it only has the cookie of one, that is unfolded.
func (r *reading) confirmsFolded(f *openflow.FlowStats) bool {
	t := r.t
	x, ok := t.expected[f.Cookie]
	if !ok {
		return false
	}
	e, _ := t.encodeFolded(x.claim)
	if x.seen || f.Idle != 0 || f.Hard != 0 || matchDigest(f, 0) != x.claim.spec.verified.Load() ||
		r.full && !bytes.Equal(e.Instructions, f.InstructionBytes) {
		t.unfold(x.claim)
		return false
	}
	t.expected[f.Cookie] = expectation{x.claim, true}
	if !t.wasRead {
		t.installed++
		t.byTable[f.Table]++
	}
	return true
}

// unfoldUnseen unfolds what a reading has not found.
func (t *target) unfoldUnseen() {
	for _, x := range t.expected {
		if !x.seen {
			t.unfold(x.claim)
		}
	}
}
