package reconcile

import (
	"fmt"
	"iter"
	"maps"
	"sync"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/table"
)

// turn is how many entries a reader looks at before it lets others have the lock.
const turn = 1024

// inTurns calls visit with mu held for each entry of a map that mu guards. After
// every turn, and at the end, it calls without, which may be nil, with mu free. So
// nobody waits for a reader longer than for one turn, however large the map is.
// Entries that come or go meanwhile may be met or not.
func inTurns[K, V any](mu *sync.Mutex, entries iter.Seq2[K, V], visit func(K, V), without func()) {
	if without == nil {
		without = func() {}
	}
	n := 0
	mu.Lock()
	for k, v := range entries {
		visit(k, v)
		if n++; n%turn == 0 {
			mu.Unlock()
			without()
			mu.Lock()
		}
	}
	mu.Unlock()
	without()
}

// cellsIn lists the cells of a target with their hashes. Those that are dropped meanwhile are
// met all the same, without claims and without a rule on the switch.
func cellsIn(cells *table.Index[cell]) iter.Seq2[uint64, *cell] {
	return func(yield func(uint64, *cell) bool) {
		for c := range cells.All() {
			if !yield(keyHash(c), c) {
				return
			}
		}
	}
}

// seenClaim is a claim as it was when the lock was held. Its texts are made later.
type seenClaim struct {
	owner flow.Owner
	state RuleState
	// reason is a format for of, if that is set.
	reason, of string

	rule *ruleSpec // of a rule

	group *flow.Group // of a group, with ports by name
	got   *flow.Group // what the switch has acknowledged
}

// view appends the claims that f picks. The texts are made
// without the lock: that takes a hundred times as long as to copy the claims.
func (t *target) view(f Filter, out *[]RuleView) {
	t.mu.Lock()
	ports := maps.Clone(t.ports)
	t.mu.Unlock()
	var seen []seenClaim
	render := func() {
		for i := range seen {
			if f.state(seen[i].state) {
				*out = append(*out, seen[i].view(t, ports))
			}
		}
		clear(seen)
		seen = seen[:0]
	}
	inTurns(&t.mu, t.everyCell(func(o flow.Owner) bool { return !f.Failed && f.owner(o) }), func(_ uint64, c *cell) {
		for i := range c.claimCount() {
			if w := c.claim(i); f.owner(w.owner) {
				s := seenClaim{owner: w.owner, rule: w}
				s.state, s.reason, s.of = t.ruleState(c, i)
				seen = append(seen, s)
			}
		}
	}, render)
	inTurns(&t.mu, maps.All(t.groups), func(_ uint32, g *groupCell) {
		for i := range g.claims {
			if w := g.claims[i]; f.owner(w.owner) {
				s := seenClaim{owner: w.owner, group: &w.group}
				s.state, s.reason, s.of = t.groupState(g, i)
				if g.have && !g.dirty && t.synced && s.state != StateConflict && g.missing == "" {
					got := g.got
					s.got = &got
				}
				seen = append(seen, s)
			}
		}
	}, render)
}

func (s *seenClaim) view(t *target, p ports) RuleView {
	v := RuleView{Switch: t.dpid, Owner: s.owner, State: s.state, Reason: s.reason}
	if s.of != "" {
		v.Reason = fmt.Sprintf(s.reason, s.of)
	}
	if s.group == nil {
		v.Rule = p.rule(s.rule.rule()).String()
		return v
	}
	shown := *s.group
	if g, missing := p.group(shown); missing == "" {
		shown = g
	}
	if s.got != nil && s.got.Equal(shown) {
		v.State, v.Reason = StateInstalled, ""
	}
	v.Rule = shown.String()
	return v
}

// ruleState says how far a claim has come; called with t.mu held. The reason is a
// format for of, if that is set.
func (t *target) ruleState(c *cell, i int) (s RuleState, reason, of string) {
	owner := c.claim(i).owner
	if c.joins(i) {
		owner = c.claim(0).owner
	}
	switch a := t.backoffs[owner]; {
	case c.conflict(i):
		return StateConflict, "the rule of %s takes precedence", string(c.claim(0).owner)
	case a != nil && (!c.have || c.want != c.haveCookie):
		return StateRefused, a.reason, ""
	case c.missing:
		return StatePending, "the switch has no port %s", t.missingOf(c)
	case c.have && c.want != 0 && c.haveCookie == c.want && t.synced:
		if state, why, ok := t.limitState(c.claim(i)); ok {
			return state, why, ""
		}
		return StateInstalled, "", ""
	}
	return StatePending, t.pendingReason(), ""
}

// groupState is ruleState for a group, except that it doesn't know whether the
// group is installed.
func (t *target) groupState(g *groupCell, i int) (s RuleState, reason, of string) {
	switch a := t.backoffs[g.claims[i].owner]; {
	case i > 0 && !g.claims[i].group.Equal(g.claims[0].group):
		return StateConflict, "the group of %s takes precedence", string(g.claims[0].owner)
	case g.missing != "":
		return StatePending, "the switch has no port %s", g.missing
	case a != nil:
		return StateRefused, a.reason, ""
	}
	return StatePending, t.pendingReason(), ""
}

func (t *target) pendingReason() string {
	switch {
	case t.blocked != "":
		return t.blocked
	case t.session == nil:
		return "the switch is not connected, or has another master"
	}
	return ""
}

// waitingForPorts lists the owners that f picks whose rules and groups wait for a
// port of the switch.
func (t *target) waitingForPorts(f Filter) (out []OwnerProblem) {
	t.mu.Lock()
	idle := t.unresolved == 0 || t.session == nil
	t.mu.Unlock()
	if idle {
		return nil
	}
	type lack struct {
		owner flow.Owner
		port  string
	}
	lacks := map[lack]struct{}{}
	inTurns(&t.mu, t.unresolvedClaims(), func(o flow.Owner, port string) {
		if port != "" && f.owner(o) {
			lacks[lack{o, port}] = struct{}{}
		}
	}, nil)
	for l := range lacks {
		p := model.Problemf(model.CodeNoSwitchPort, t.ref(), "port %s on switch %s", l.port, t.dpid)
		p.Field = l.port
		out = append(out, OwnerProblem{l.owner, p})
	}
	return out
}

// unresolvedClaims lists the owners of what waits for a port, with the port. It
// looks only at what names such a port, or leads to a group that does. Some may
// come twice, or with no port.
func (t *target) unresolvedClaims() iter.Seq2[flow.Owner, string] {
	return func(yield func(flow.Owner, string) bool) {
		rules := func(cells *table.Index[cell]) bool {
			for c := range cells.All() {
				if w := c.winner(); w != nil && !yield(w.owner, t.missingOf(c)) {
					return false
				}
			}
			return true
		}
		for name, cells := range t.byPort {
			if _, there := t.ports[name]; !there && !rules(cells) {
				return
			}
		}
		for name, groups := range t.groupByPort {
			if _, there := t.ports[name]; there {
				continue
			}
			for g := range groups {
				if w := g.winner(); w != nil && !yield(w.owner, g.missing) || !rules(t.byGroup[g.id]) {
					return
				}
			}
		}
	}
}
