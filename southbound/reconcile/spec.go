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
	key      key           // the port of the match still by name
	hash     uint32        // of the key
	verified atomic.Uint32 // the matchDigest of the last rule that was read and had this key
	claim

	// encodings is nil unless several switches have the rule, so that it pays to keep them. The list ends with noEncodings.
	encodings atomic.Pointer[encoding]
}

// rule is what s wants, with ports by name.
func (s *ruleSpec) rule() flow.Rule {
	return flow.Rule{Table: s.key.table, Priority: s.key.priority, Match: s.key.match(), Actions: s.actions, Goto: s.gotoTo}
}

// interner finds the equal specs of one owner's set. Claims of different owners are never equal
// and an owner gives all its rules at once, so it need not outlive the set. The zero value shares nothing.
type interner struct {
	byHash map[uint64]*ruleSpec // of key and actions
	last   *ruleSpec            // handlers give a rule for one switch after another
}

// internerFor returns the interner for the rules of a set: the zero value if they are all for one switch.
func internerFor(rules []flow.Rule) interner {
	for i := range rules {
		if rules[i].Switch != rules[0].Switch {
			return interner{byHash: map[uint64]*ruleSpec{}}
		}
	}
	return interner{}
}

// spec returns the one ruleSpec for a key and a claim.
func (in *interner) spec(k key, x claim) *ruleSpec {
	if in.last != nil && in.last.is(k, x) {
		return in.last.share()
	}
	hash := uint32(maphash.Comparable(hashSeed, k))
	if in.byHash == nil {
		return &ruleSpec{key: k, hash: hash, claim: x}
	}
	id := specID(hash, x)
	if s := in.byHash[id]; s != nil && s.is(k, x) {
		in.last = s
		return s.share()
	}
	in.last = &ruleSpec{key: k, hash: hash, claim: x}
	in.byHash[id] = in.last
	return in.last
}

// adopt makes a spec of the owner's former set the one for its key and claim, unless there is another one already.
func (in *interner) adopt(s *ruleSpec) bool {
	if in.byHash == nil || s == in.last {
		return true
	}
	id := specID(s.hash, s.claim)
	if other := in.byHash[id]; other != nil && other != s {
		return false
	}
	in.byHash[id], in.last = s, s
	return true
}

func specID(keyHash uint32, x claim) uint64 {
	id := uint64(keyHash)<<8 + uint64(x.gotoTo)
	for _, a := range x.actions {
		id = 31*id + maphash.Comparable(hashSeed, a)
	}
	return id
}

func (s *ruleSpec) is(k key, x claim) bool { return s.key == k && s.equal(x) }

// share notes that several switches have s, and returns it.
func (s *ruleSpec) share() *ruleSpec {
	if !s.isShared() {
		s.encodings.Store(noEncodings)
	}
	return s
}

func (s *ruleSpec) isShared() bool { return s.encodings.Load() != nil }

// encoding is a rule as it is sent to all switches on which its named ports have these numbers.
type encoding struct {
	ports  []uint32
	rule   openflow.EncodedRule
	cookie uint64
	next   *encoding // for other port numbers
}

var noEncodings = new(encoding)

// maxEncodings bounds the encodings that a ruleSpec keeps. Switches that number their ports in
// yet another way encode the rule themselves.
const maxEncodings = 4

// encoded returns the encoding of a shared rule for these port numbers, or nil.
func (s *ruleSpec) encoded(ports []uint32) *encoding {
	for e := s.encodings.Load(); e != noEncodings; e = e.next {
		if slices.Equal(e.ports, ports) {
			return e
		}
	}
	return nil
}

// keep stores a copy of a shared rule's encoding if there is room.
func (s *ruleSpec) keep(ports []uint32, r openflow.EncodedRule, cookie uint64) {
	first, n := s.encodings.Load(), 0
	for e := first; e != noEncodings; e = e.next {
		if n++; n == maxEncodings || slices.Equal(e.ports, ports) {
			return
		}
	}
	r.Match, r.Instructions = slices.Clone(r.Match), slices.Clone(r.Instructions)
	// If another switch was faster, this one is stored by the next that needs it.
	s.encodings.CompareAndSwap(first, &encoding{ports: append([]uint32(nil), ports...), rule: r, cookie: cookie, next: first})
}
