package reconcile

import (
	"iter"
	"slices"
	"sync"

	"kvnet/southbound/flow"
)

// objectIndex finds the claims that were computed for an object, without reading those of others.
type objectIndex struct {
	// mu also guards the Data of all units. It is locked before Engine.mu.
	mu    sync.RWMutex
	units map[string][]*unit // those with Data, by the key of their object
}

// update follows a change of a unit's Data; called with mu held.
func (x *objectIndex) update(u *unit, indexed bool) {
	switch {
	case indexed == (u.Data != nil):
	case !indexed:
		x.units[u.Key] = append(x.units[u.Key], u)
	case len(x.units[u.Key]) == 1:
		delete(x.units, u.Key)
	default:
		x.units[u.Key] = slices.DeleteFunc(x.units[u.Key], func(o *unit) bool { return o == u })
	}
}

// owners returns copies of the owners that were computed for a key and that f picks, without their groups.
func (x *objectIndex) owners(key string, f Filter) (out []owned) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, u := range x.units[key] {
		for o := u.Data; o != nil; o = o.next {
			if f.owner(o.owner) {
				out = append(out, owned{owner: o.owner, cells: slices.Clone(o.cells), shared: slices.Clone(o.shared)})
			}
		}
	}
	return out
}

// claimsOf yields each cell of some owners with the index of their claim, while the cell's target is locked.
func claimsOf(owners []owned) iter.Seq2[*cell, int] {
	return func(yield func(*cell, int) bool) {
		for _, o := range owners {
			for _, c := range o.cells {
				c.t.mu.Lock()
				i, claimed := c.find(o.owner, 0)
				more := !claimed || yield(c, i)
				c.t.mu.Unlock()
				if !more {
					return
				}
			}
			for _, x := range o.shared {
				x.set.mu.RLock()
				targets := x.set.targets // it is replaced, not modified
				x.set.mu.RUnlock()
				if slices.ContainsFunc(targets, func(t *target) bool { return !t.yieldShared(x, yield) }) {
					return
				}
			}
		}
	}
}

func (t *target) yieldShared(x *sharedClaim, yield func(*cell, int) bool) (more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, included := t.sets[x.set]
	x.set.mu.RLock()
	applies := included && x.appliesTo(t)
	x.set.mu.RUnlock()
	if !applies {
		return true
	}
	c := t.findCell(x.spec)
	if c == nil {
		c = t.standIn(x)
		c.want = t.fingerprint(x).cookie
		c.haveCookie = c.want
	}
	i, claimed := c.find(x.spec.owner, x.spec.set)
	return !claimed || yield(c, i)
}

// Object is Rules and Problems for the picked owners among those computed for the objects with a key. It lists no groups
// and no removals. While their switches are healthy, its cost does not depend on other objects.
func (e *Engine) Object(key string, picks func(flow.Owner) bool) (rules []RuleView, problems []OwnerProblem) {
	f := Filter{Picks: picks, WithoutRemovals: true}
	owners := e.objects.owners(key, f)
	pending := map[*target]bool{}
	for c, i := range claimsOf(owners) {
		s := seenClaim{owner: c.claim(i).owner, rule: c.claim(i)}
		if s.state, s.reason, s.of = c.t.ruleState(c, i); s.state != StateInstalled {
			pending[c.t] = true
		}
		rules = append(rules, s.view(c.t, c.t.ports))
	}
	for t := range pending {
		problems = slices.Concat(problems, t.waitingForPorts(f), t.waitingToBeHeard(f))
	}
	e.mu.Lock()
	for _, o := range owners {
		for _, p := range e.waiting[o.owner] {
			problems = append(problems, OwnerProblem{o.owner, p})
		}
	}
	e.mu.Unlock()
	return sortedRules(rules), sortedProblems(problems)
}

// OwnedRule is a desired rule, with ports by name.
type OwnedRule struct {
	flow.Rule
	Owner flow.Owner
	// Cookie is that of the installed rule; 0: the switch has none.
	Cookie uint64
}

// RulesIn returns the rules in some tables, for the same owners as Object. It leaves out those that lose a conflict.
func (e *Engine) RulesIn(key string, picks func(flow.Owner) bool, tables ...uint8) (out []OwnedRule) {
	for c, i := range claimsOf(e.objects.owners(key, Filter{Picks: picks})) {
		if s := c.claim(i); slices.Contains(tables, s.key.table) && !c.conflict(i) {
			r := OwnedRule{Rule: s.rule(), Owner: s.owner}
			if r.Switch = c.t.dpid; c.have {
				r.Cookie = c.haveCookie
			}
			out = append(out, r)
		}
	}
	return out
}
