package switchsync

import (
	"math"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Contents is what a switch is known to hold at one moment. A group counts as a rule with the actions of its buckets.
type Contents struct {
	// Session changes whenever the switch connects or disconnects.
	Session   uint64
	Connected bool
	// Known says that the switch was read, and if it is connected, in this session.
	Known bool
	// Version says that all versions up to this number are taken into account.
	Version uint64

	diff       diff
	unanswered unanswered
}

// unanswered is what a switch may or may not have installed, because it has not responded to a bundle.
type unanswered struct {
	ops     []op
	all     ruleset.Target // if the bundle fills an empty switch
	version uint64
}

func (u unanswered) rules(yield func(flow.Rule) bool) {
	for f := range u.all.Flows(ruleset.AllKeys) {
		if f.Missing == "" && !yield(f.Rule().Decode()) {
			return
		}
	}
	for _, o := range u.ops {
		if o.kind == flowAdd && !yield(o.flow.Rule().Decode()) {
			return
		}
	}
}

// Contents costs as much as the switch differs from what is wanted. Any goroutine may call it.
func (s *Syncer) Contents() *Contents {
	s.mu.Lock()
	defer s.mu.Unlock()
	link := s.inbox.currentLink()
	c := &Contents{Session: link.number, Connected: link.session != nil, Version: s.diff.target.Number, diff: s.diff.clone(), unanswered: s.unanswered}
	c.diff.strays = slices.Clone(c.diff.strays)
	c.Known = s.readIn > 0 && (!c.Connected || s.readIn == link.number)
	if c.Version == s.Version().Number { // later ones were for other switches
		c.Version = math.MaxUint64
	}
	return c
}

// Withdrawn yields the unwanted rules that the switch may have, each with the last version that wanted it.
// That is 0 for a rule of an earlier leader.
func (c *Contents) Withdrawn(yield func(flow.Rule, uint64) bool) {
	for _, r := range c.diff.removals {
		if !yield(r.Rule().Decode(), r.lastWanted) {
			return
		}
	}
	for _, f := range c.diff.strays {
		if !yield(f.Rule().Decode(), 0) {
			return
		}
	}
	for _, g := range c.diff.groups {
		if g.installed != nil && !yield(asRule(g.installed), g.lastWanted) {
			return
		}
	}
	if c.unanswered.version == c.diff.target.Number {
		return
	}
	for r := range c.unanswered.rules {
		if !yield(r, c.unanswered.version) {
			return
		}
	}
}

func asRule(g *flow.Group) (r flow.Rule) {
	for _, b := range g.Buckets {
		r.Actions = append(r.Actions, b.Actions...)
	}
	return r
}

// Changes yields the rules that are still to be added or deleted.
func (c *Contents) Changes(yield func(flow.Rule) bool) {
	for f := range c.diff.lacking {
		if !yield(f.Rule().Decode()) {
			return
		}
	}
	c.Withdrawn(func(r flow.Rule, _ uint64) bool { return yield(r) })
}

// Installed yields all rules that the switch may have, some more than once.
func (c *Contents) Installed(yield func(flow.Rule) bool) {
	for f := range c.diff.target.Flows(ruleset.AllKeys) {
		if c.diff.installed(f) && !yield(f.Rule().Decode()) {
			return
		}
	}
	for r := range c.unanswered.rules {
		if !yield(r) {
			return
		}
	}
	c.Withdrawn(func(r flow.Rule, _ uint64) bool { return yield(r) })
}
