package reconcile

import (
	"hash/maphash"
	"slices"
	"sync/atomic"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// ruleSpec is an owner's claim with its key: all of a rule that does not depend on the switch.
// The cells of all switches on which the owner wants the same rule point to one ruleSpec, and the
// garbage collector frees it with the last of them. Key and claim never change, so they may be
// read without a lock.
type ruleSpec struct {
	key  key    // the port of the match still by name
	hash uint64 // of the key
	claim

	shared    atomic.Bool // by several switches, so that it pays to keep its encodings
	encodings atomic.Pointer[encoding]
}

// rule is what s wants, with ports by name.
func (s *ruleSpec) rule() flow.Rule {
	return flow.Rule{Table: s.key.table, Priority: s.key.priority, Match: s.key.match(), Actions: s.actions, Goto: s.gotoTo}
}

// interner holds the specs of one owner's set by the hash of key and actions. Claims of different
// owners are never equal and an owner gives all its rules at once, so it need not outlive the set.
// A nil interner shares nothing.
type interner map[uint64]*ruleSpec

// internerFor returns the interner for the rules of a set: nil if they are all for one switch.
func internerFor(rules []flow.Rule) interner {
	for i := range rules {
		if rules[i].Switch != rules[0].Switch {
			return interner{}
		}
	}
	return nil
}

// spec returns the one ruleSpec for a key and a claim.
func (in interner) spec(k key, x claim) *ruleSpec {
	hash := maphash.Comparable(hashSeed, k)
	if in == nil {
		return &ruleSpec{key: k, hash: hash, claim: x}
	}
	id := hash + uint64(x.gotoTo)
	for _, a := range x.actions {
		id = 31*id + maphash.Comparable(hashSeed, a)
	}
	s := in[id]
	switch {
	case s == nil || s.key != k || !s.equal(x):
		s = &ruleSpec{key: k, hash: hash, claim: x}
		in[id] = s
	case !s.shared.Load():
		s.shared.Store(true)
	}
	return s
}

// encoding is a rule as it is sent to all switches on which its named ports have these numbers.
type encoding struct {
	ports  []uint32
	rule   openflow.EncodedRule
	cookie uint64
	next   *encoding // for other port numbers
}

// maxEncodings bounds the encodings that a ruleSpec keeps. Switches that number their ports in
// yet another way encode the rule themselves.
const maxEncodings = 4

// encoded returns the encoding for these port numbers, or nil.
func (s *ruleSpec) encoded(ports []uint32) *encoding {
	for e := s.encodings.Load(); e != nil; e = e.next {
		if slices.Equal(e.ports, ports) {
			return e
		}
	}
	return nil
}

// keep stores a copy of an encoding if there is room.
func (s *ruleSpec) keep(ports []uint32, r openflow.EncodedRule, cookie uint64) {
	first, n := s.encodings.Load(), 0
	for e := first; e != nil; e = e.next {
		if n++; n == maxEncodings || slices.Equal(e.ports, ports) {
			return
		}
	}
	r.Match, r.Instructions = slices.Clone(r.Match), slices.Clone(r.Instructions)
	// If another switch was faster, this one is stored by the next that needs it.
	s.encodings.CompareAndSwap(first, &encoding{ports: append([]uint32(nil), ports...), rule: r, cookie: cookie, next: first})
}
