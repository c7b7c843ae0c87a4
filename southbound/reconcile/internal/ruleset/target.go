package ruleset

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"sync"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// Target is a version as one switch gets it.
type Target struct {
	Version
	Switch   model.DPID
	Ports    Ports
	NoMeters bool // the switch refuses them
}

// Flow is the rule that results from all claims for one key.
type Flow struct {
	openflow.EncodedRule
	Cookie uint64
	Slot   Slot
	// Claims begins with the one that takes precedence: that of the first owner by name.
	Claims []Rule
	// Stateful says that the rule uses conntrack or has an announcement. Asking its claim would cost a cache miss.
	Stateful bool
	// Missing names a port that the switch lacks. Then only Claims is set.
	Missing string
	// Err says why the rule cannot be sent.
	Err error
}

// Rule returns the claim that takes precedence.
func (f *Flow) Rule() Rule { return f.Claims[0] }

// Clone returns a copy with its own bytes.
func (f *Flow) Clone() *Flow {
	c := *f
	b := slices.Concat(f.Match, f.Instructions)
	c.Match = b[:len(f.Match)]
	c.Instructions = b[len(f.Match):]
	return &c
}

// Losers yields the claims that conflict with the first.
func (f *Flow) Losers(yield func(Rule) bool) {
	for _, r := range f.Claims[1:] {
		if r.ConflictsWith(f.Rule()) && !yield(r) {
			return
		}
	}
}

// Flows yields the flows of some keys. A flow is overwritten by the next one, but its claims stay valid.
func (t Target) Flows(keys Keys) iter.Seq[*Flow] {
	return func(yield func(*Flow) bool) {
		var f Flow
		for rest := t.rules(keys); len(rest) > 0; {
			var some []Rule
			some, rest = t.nextWindow(rest)
			for len(some) > 0 {
				n := gatherClaims(some)
				t.resolve(&f, some[:n:n])
				if !yield(&f) {
					return
				}
				some = some[n:]
			}
		}
	}
}

// Flow makes a flow again from its claims.
func (t Target) Flow(claims []Rule) *Flow {
	f := &Flow{}
	t.resolve(f, claims)
	return f
}

// rules returns the rules of some keys, ordered by hash.
func (t Target) rules(keys Keys) []Rule {
	// Looking for many keys in every set takes longer than a pass over all rules.
	if !keys.all && len(keys.hashes) <= t.Len()/4 {
		return sortedByHash(t.find(byKey, keys.hashes))
	}
	buffer := unsorted.Get().(*[]Rule)
	defer unsorted.Put(buffer)
	rules := slices.Grow(*buffer, t.Len())
	for _, s := range t.sets {
		rules = s.indexes[byKey].appendAll(rules)
	}
	sorted := sortedByHash(rules)
	clear(rules)
	*buffer = rules[:0]
	return keys.filter(sorted)
}

// unsorted has empty buffers for all rules of a switch.
var unsorted = sync.Pool{New: func() any { return new([]Rule) }}

// sortedByHash is a bucket sort, which takes linear time because hashes are uniform.
func sortedByHash(rules []Rule) []Rule {
	bucket := func(r Rule) uint64 { return uint64(r.hash) * uint64(len(rules)) >> 32 }
	next := make([]int32, len(rules)+1)
	for _, r := range rules {
		next[bucket(r)+1]++
	}
	for i := range rules {
		next[i+1] += next[i]
	}
	sorted := make([]Rule, len(rules))
	for _, r := range rules {
		i := next[bucket(r)]
		next[bucket(r)]++
		for ; i > 0 && sorted[i-1].hash > r.hash; i-- {
			sorted[i] = sorted[i-1]
		}
		sorted[i] = r
	}
	return sorted
}

// nextWindow cuts off the rules of a few keys, without those that exclude the switch. Rules are scattered in memory.
// This short loop lets the processor fetch many at once, and they are still in its cache when they are resolved.
func (t Target) nextWindow(rules []Rule) (window, rest []Rule) {
	n := min(len(rules), 64)
	for n < len(rules) && rules[n].hash == rules[n-1].hash {
		n++
	}
	for _, r := range rules[:n] {
		if r.block.cookies != nil {
			r.block.cookies[r.offset/bytesPerCookie].cookie.Load()
		}
	}
	return slices.DeleteFunc(rules[:n], func(r Rule) bool { return r.excludes(t.Switch) }), rules[n:]
}

// gatherClaims moves the rules with the first one's key to the front, the winner first, and returns their number.
func gatherClaims(rules []Rule) int {
	n := 1
	for i := 1; i < len(rules) && rules[i].hash == rules[0].hash; i++ {
		if rules[i].Key() != rules[0].Key() {
			continue
		}
		rules[n], rules[i] = rules[i], rules[n]
		if precedes(rules[n], rules[0]) {
			rules[0], rules[n] = rules[n], rules[0]
		}
		n++
	}
	return n
}

// precedes orders claims in a way that all servers agree on.
func precedes(a, b Rule) bool {
	if order := cmp.Compare(a.Owner(), b.Owner()); order != 0 {
		return order < 0
	}
	if shared := b.record().has(flagShared); shared != a.record().has(flagShared) {
		return shared
	}
	return a.record().effect() < b.record().effect()
}

// resolve overwrites a flow, and reuses its buffers.
func (t Target) resolve(f *Flow, claims []Rule) {
	r := claims[0]
	rec := r.record()
	match, inPort := rec.match()
	*f = Flow{Claims: claims, Stateful: rec.has(flagConntrack | flagAnnouncement), EncodedRule: openflow.EncodedRule{
		Table: r.Table(), Priority: rec.priority(), Match: append(f.Match[:0], match...), Instructions: f.Instructions[:0],
	}}
	if rec.has(flagConjunction) {
		f.Instructions = appendConjunctions(f.Instructions, claims)
	} else {
		f.Instructions = append(f.Instructions, rec.instructions()...)
	}
	if inPort != "" {
		be.PutUint32(f.Match[atInPort:], t.number(f, inPort))
	}
	metered := false
	for kind, value := range rec.eachRef {
		switch kind {
		case refPort32:
			be.PutUint32(f.Instructions[uint16At(value, 0):], t.number(f, value[2:]))
		case refPort16:
			be.PutUint16(f.Instructions[uint16At(value, 0):], uint16(t.number(f, value[2:])))
		case refGroup: // a switch refuses a rule whose group it lacks
			f.Missing = cmp.Or(f.Missing, t.missingOfGroup(uint32At(value, 0)))
		case refMeter:
			metered = true
		case refCopyMeter:
			if t.NoMeters { // no copies are better than unlimited ones
				f.Instructions = f.Instructions[:0]
			}
		}
	}
	if f.Missing != "" {
		return
	}
	if metered && t.NoMeters {
		f.Instructions = f.Instructions[instructionLen:]
	}
	if size := len(f.Match) + len(f.Instructions); rec.has(flagInvalid) {
		f.Err = r.block.extras.invalid[r.offset].err
	} else if size > maxRuleLen {
		f.Err = fmt.Errorf("merged conjunctions of %d bytes: %w", size, openflow.ErrTooLarge)
	}
	f.Slot = SlotOf(f.Table, f.Priority, f.Match)
	hashed := f.EncodedRule
	// The announcement of an IPv6 rule says more than the rule does. So a new frame replaces the rule and is
	// sent with it, also by a leader that takes over.
	if rec.has(flagFrameInCookie) {
		hashed.Instructions = append(hashed.Instructions, r.Announcement().Frame...)
	}
	f.Cookie = r.cookie(f.Slot, hashed)
}

func (t Target) number(f *Flow, port string) uint32 {
	n, ok := t.Ports[port]
	if !ok && f.Missing == "" {
		f.Missing = port
	}
	return n
}

// Decode returns the rule of a flow, with ports by name.
func (t Target) Decode(f *Flow) flow.Rule {
	r := f.Rule().Decode()
	if _, metered := f.Rule().Meter(); metered && t.NoMeters {
		r.Actions = r.Actions[1:]
	}
	if f.Rule().IsConjunction() {
		r.Actions, _ = flow.DecodeActions(appendConjunctions(nil, f.Claims)[instructionLen:]) // they were valid
	}
	return r
}
