package reconcile

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// RuleState says how far a rule has come.
type RuleState string

// The states of a rule.
const (
	StateInstalled RuleState = "installed" // the switch has acknowledged it
	StatePending   RuleState = "pending"   // not yet: no connection, a port is missing, or under way
	StateRefused   RuleState = "refused"   // the switch refuses something of its owner
	StateConflict  RuleState = "conflict"  // another owner's rule stands in its place
)

// RuleView is a rule or group as people see it.
type RuleView struct {
	Switch model.DPID
	Owner  flow.Owner
	Rule   string // ovs-ofctl text
	State  RuleState
	Reason string
}

// SwitchView is what the engine knows of a switch.
type SwitchView struct {
	DPID      model.DPID
	Rules     int // that the switch holds of kvnet's
	Groups    int
	Blocked   string
	LastError string
}

// Filter narrows a view. Empty fields match all. An owner matches itself and what
// is below it ("snat/r1" matches "snat/r1/port/…").
type Filter struct {
	Switch model.DPID
	Owner  flow.Owner
	// Picks reports whether an owner is meant. It must not block.
	Picks func(flow.Owner) bool
	// Keeps reports whether the problem of a picked owner is meant. It must not block.
	Keeps func(*model.Problem) bool
	// Failed leaves out rules that are installed or pending.
	Failed bool
	// WithoutRemovals leaves out owners that wait for a lost switch only to remove rules from it.
	WithoutRemovals bool
}

func (f Filter) state(s RuleState) bool { return !f.Failed || s == StateRefused || s == StateConflict }

func (f Filter) keeps(p *model.Problem) bool { return f.Keeps == nil || f.Keeps(p) }

func (f Filter) owner(o flow.Owner) bool {
	if f.Picks != nil && !f.Picks(o) {
		return false
	}
	if f.Owner == "" {
		return true
	}
	name := strings.TrimSuffix(string(f.Owner), "/")
	rest, ok := strings.CutPrefix(string(o), name)
	return ok && (o == f.Owner || strings.HasPrefix(rest, "/"))
}

// Rules lists all rules and groups that are wanted, with their states. While
// something changes it may show a part of the change.
func (e *Engine) Rules(f Filter) []RuleView {
	rules, _ := e.RulesFrom(f, Cursor{}, math.MaxInt)
	return rules
}

// Cursor is a place in the list of all rules, which is sorted by switch and owner. The zero value is its start.
type Cursor struct {
	Switch model.DPID
	Owner  flow.Owner
}

// RulesFrom returns a page of Rules, and where the next one begins; nil after the last. A page ends with the owner that
// takes it to the limit.
func (e *Engine) RulesFrom(f Filter, from Cursor, limit int) (page []RuleView, next *Cursor) {
	blocksOn := e.blockFinder(f)
	for _, t := range e.selected(f.Switch) {
		if t.dpid < from.Switch || f.Failed && !t.mayHaveFailures() {
			continue
		}
		blocks := slices.DeleteFunc(blocksOn(t), func(b *ruleset.Block) bool { return t.dpid == from.Switch && b.Owner() < from.Owner })
		slices.SortFunc(blocks, func(a, b *ruleset.Block) int { return cmp.Compare(a.Owner(), b.Owner()) })
		n := 0
		for ; n < len(blocks) && (limit > 0 || n > 0 && blocks[n].Owner() == blocks[n-1].Owner()); n++ {
			for range blocks[n].Rules() {
				limit--
			}
		}
		if n > 0 {
			page = appendViews(page, t.Snapshot(), blocks[:n], f)
		}
		if n < len(blocks) {
			return sortedRules(page), &Cursor{t.dpid, blocks[n].Owner()}
		}
	}
	return sortedRules(page), nil
}

func (t *target) mayHaveFailures() bool {
	s := t.Status()
	return !s.Read || s.Conflicts > 0 || s.Refuses
}

// blockFinder returns a function that lists the blocks of a filter's owners on a switch. It searches the switch's
// rules only if the filter names no more than a handler.
func (e *Engine) blockFinder(f Filter) func(*target) []*ruleset.Block {
	if parts := strings.Split(strings.TrimSuffix(string(f.Owner), "/"), "/")[1:]; len(parts) > 0 {
		found, _ := e.planner.Catalog.Named(parts, f.owner)
		return func(t *target) []*ruleset.Block { return slices.Concat(found[t.dpid]...) }
	}
	return func(t *target) (blocks []*ruleset.Block) {
		for b := range t.Version().Blocks {
			if f.owner(b.Owner()) {
				blocks = append(blocks, b)
			}
		}
		return blocks
	}
}

func sortedRules(out []RuleView) []RuleView {
	slices.SortFunc(out, func(a, b RuleView) int {
		return cmp.Or(cmp.Compare(a.Switch, b.Switch), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Rule, b.Rule))
	})
	// An owner may have one rule in several sets.
	return slices.CompactFunc(out, func(a, b RuleView) bool {
		return a.Switch == b.Switch && a.Owner == b.Owner && a.Rule == b.Rule
	})
}

// OwnerProblem is a reason why rules of an owner are not on their switch.
type OwnerProblem struct {
	Owner   flow.Owner
	Problem *model.Problem
}

// Problems lists what owners wait for, ports of switches included, sorted by owner.
func (e *Engine) Problems(f Filter) []OwnerProblem {
	var out []OwnerProblem
	if f.Switch == 0 {
		out = e.pickProblems(e.planner.Catalog.Problems(), f)
	}
	for _, t := range e.selected(f.Switch) {
		out = append(out, slices.DeleteFunc(t.problems(f), func(w OwnerProblem) bool { return !f.keeps(w.Problem) })...)
	}
	return sortedProblems(out)
}

func sortedProblems(out []OwnerProblem) []OwnerProblem {
	compare := func(a, b OwnerProblem) int {
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Problem.Message, b.Problem.Message))
	}
	slices.SortFunc(out, compare)
	return slices.CompactFunc(out, func(a, b OwnerProblem) bool { return compare(a, b) == 0 })
}

// Switches lists what is known of each switch, by datapath id.
func (e *Engine) Switches() []SwitchView {
	var out []SwitchView
	for _, t := range e.selected(0) {
		s := t.Status()
		out = append(out, SwitchView{DPID: t.dpid, Rules: s.Rules, Groups: s.Groups, Blocked: s.Blocked, LastError: s.LastError})
	}
	return out
}
