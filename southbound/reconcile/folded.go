package reconcile

import (
	"cmp"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
	"kvnet/southbound/reconcile/internal/table"
)

// A shared rule is folded on a switch where it needs no attention: it has no cell there. It is then the only claim at
// its key, and the switch holds it, unless the switch has never been read. Whatever concerns it first unfolds it into
// an ordinary cell, and the worker folds that again later. All methods in this file are called with t.mu held.

// isFoldable reports whether nothing but the switch needs to know where a rule is installed, and it names at most one port.
// Only gateway bridges count the users of conntrack zones, and they share no such rule.
func isFoldable(r *flow.Rule) bool {
	named := ""
	for a := range flow.Deep(r.Actions) {
		switch a.(type) {
		case flow.Meter, flow.ToGroup:
			return false
		}
		p := flow.PortOf(a)
		if p == flow.Controller || named != "" && p.Name != "" && p.Name != named {
			return false
		}
		named = cmp.Or(named, p.Name)
	}
	return r.Announce == nil && r.Match.InPort == flow.Port{}
}

// folded yields the folded claims of a set.
func (t *target) folded(s *ruleSet) iter.Seq[*sharedClaim] {
	return func(yield func(*sharedClaim) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		for _, x := range s.claims {
			hasKey := func(c *cell) bool { return c.spec.key == x.spec.key }
			if x.appliesTo(t) && t.cells.Find(uint64(x.hash), hasKey) == nil && !yield(x) {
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

// fingerprint identifies the rule of a folded claim on all switches where its port has one number. With it, reading a switch
// touches neither the rule's match nor its actions.
type fingerprint struct {
	cookie uint64 // 0: the rule cannot be installed
	port   uint32
	digest atomic.Uint32 // the ruleDigest of a rule that was read and found right; 0: none yet
	next   *fingerprint  // for other port numbers
}

// fingerprint returns that of a folded claim on this switch.
func (t *target) fingerprint(x *sharedClaim) *fingerprint {
	first, port, n := x.fingerprints.Load(), t.ports[x.port], 0
	for p := first; p != nil; p, n = p.next, n+1 {
		if p.port == port {
			return p
		}
	}
	p := &fingerprint{port: port, next: first}
	_, p.cookie, _ = t.encoding(&cell{t: t, spec: x.spec, claimed: true}) // its cell will report the error
	if n < maxEncodings {
		x.fingerprints.CompareAndSwap(first, p)
	}
	return p
}

// ruleDigest hashes all of a rule that was read. It is never 0.
func ruleDigest(f *openflow.FlowStats) uint32 {
	return matchDigest(f, uint32(maphash.Bytes(hashSeed, f.InstructionBytes)))
}

// unfold makes the cell of a folded claim.
func (t *target) unfold(x *sharedClaim) *cell {
	c := &cell{t: t, spec: x.spec, claimed: true}
	t.cells.Add(c)
	t.index(c)
	t.claims++
	t.unfolded++
	cookie := t.fingerprint(x).cookie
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
				cookie := t.fingerprint(x).cookie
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
	folded := make(map[*cell]bool, min(t.unfolded, t.cells.Len()))
	t.unfolded = 0
	t.lookupMu.Lock()
	defer t.lookupMu.Unlock()
	t.cookies.installed.RemoveFunc(func(c *cell) bool {
		settled := c.have && c.current && !c.dirty && !c.inflight && !c.missing && c.want == c.haveCookie
		if !settled || !c.claimed || !c.spec.foldable || c.multiple {
			return false
		}
		folded[c] = true
		t.zones.count(c, -1)
		t.claims--
		return true
	})
	isFolded := func(c *cell) bool { return folded[c] }
	t.cells.RemoveFunc(isFolded)
	maps.DeleteFunc(t.byPort, func(_ string, cells *table.Index[cell]) bool {
		cells.RemoveFunc(isFolded)
		return cells.Len() == 0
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
	claim  *sharedClaim
	digest uint32 // of its fingerprint
	seen   bool
}

// expectFolded lists the folded claims by cookie, so that a reading needs no cells for those that it finds.
func (t *target) expectFolded() {
	t.expected, t.deleted = nil, nil
	if len(t.sets) > 0 {
		t.expected = make(map[uint64]expectation, t.size()-t.cells.Len())
	}
	for s := range t.sets {
		for x := range t.folded(s) {
			if p := t.fingerprint(x); p.cookie != 0 {
				t.expected[p.cookie] = expectation{claim: x, digest: p.digest.Load()}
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
	if x.seen || f.Idle != 0 || f.Hard != 0 || ruleDigest(f) != x.digest && !r.verify(x.claim, f) {
		t.unfold(x.claim)
		return false
	}
	x.seen = true
	t.expected[f.Cookie] = x
	if !t.wasRead {
		t.installed++
		t.byTable[f.Table]++
	}
	return true
}

// verify compares a rule that was read with a folded claim, and spares later readings that work.
func (r *reading) verify(x *sharedClaim, f *openflow.FlowStats) bool {
	t, p := r.t, r.t.fingerprint(x)
	if p.digest.Load() == ruleDigest(f) { // another switch was read meanwhile
		return true
	}
	c := &cell{t: t, spec: x.spec, claimed: true, want: p.cookie}
	if wire.DecodeMatchInto(&r.match, f.MatchBytes) != nil || !t.sameKey(c, f, &r.match) || !t.sameEffect(c, f) {
		return false
	}
	p.digest.Store(ruleDigest(f))
	return true
}

// unfoldUnseen unfolds what a reading has not found.
func (t *target) unfoldUnseen() {
	if t.installed == 0 { // an empty switch needs a cell for every rule
		t.cells.Grow(t.size())
		t.lookupMu.Lock()
		t.cookies.grow(t.size())
		t.lookupMu.Unlock()
	}
	for _, x := range t.expected {
		if !x.seen {
			t.unfold(x.claim)
		}
	}
}
