package reconcile

import (
	"maps"
	"net/url"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// Object is Rules and Problems for the picked owners among those that have a key as a part of their names. It lists
// no removals. While their switches are healthy, its cost does not depend on other objects.
func (e *Engine) Object(key string, picks func(flow.Owner) bool) (rules []RuleView, problems []OwnerProblem) {
	f := Filter{Picks: picks, WithoutRemovals: true}
	bySwitch, waiting := e.planner.Catalog.Named([]string{url.PathEscape(key)}, f.owner)
	problems = e.pickProblems(waiting, f)
	for d, blocks := range bySwitch {
		t := e.existing(d)
		if t == nil {
			continue
		}
		before := len(rules)
		rules = appendViews(rules, t.Snapshot(), slices.Concat(blocks...), f)
		if slices.ContainsFunc(rules[before:], func(v RuleView) bool { return v.State != StateInstalled }) {
			problems = append(problems, t.problems(f)...)
		}
	}
	return sortedRules(rules), sortedProblems(problems)
}

// OwnedRule is a desired rule, with ports by name.
type OwnedRule struct {
	flow.Rule
	Owner flow.Owner
	// Cookie is that of the installed rule; 0: the switch has none.
	Cookie uint64
}

// RulesIn returns the wanted rules in some tables, of the picked owners among those computed for the objects with a key.
// It leaves out those that lose a conflict. wants sees a shared rule once, without a switch, so only wanted rules cost a lookup on each.
func (e *Engine) RulesIn(key string, picks func(flow.Owner) bool, wants func(flow.Rule) bool, tables ...uint8) (out []OwnedRule) {
	decoded := map[ruleset.Rule]flow.Rule{}
	bySwitch := e.planner.Catalog.Object(key, func(r ruleset.Rule) bool {
		if !slices.Contains(tables, r.Table()) || !(Filter{Picks: picks}).owner(r.Owner()) {
			return false
		}
		rule := r.Decode()
		if !wants(rule) {
			return false
		}
		decoded[r] = rule
		return true
	})
	for _, d := range slices.Sorted(maps.Keys(bySwitch)) {
		if t := e.existing(d); t != nil {
			out = appendOwnedRules(out, t.Snapshot(), bySwitch[d], decoded)
		}
	}
	return out
}

// appendOwnedRules keeps the order in which the handlers have emitted the rules.
func appendOwnedRules(out []OwnedRule, s *switchsync.Snapshot, claims []ruleset.Rule, decoded map[ruleset.Rule]flow.Rule) []OwnedRule {
	for _, claim := range claims {
		for f := range s.Flows(ruleset.KeysOf([]ruleset.Rule{claim})) {
			applies := slices.ContainsFunc(f.Claims, claim.Equal)
			if applies && !claim.ConflictsWith(f.Rule()) {
				r := OwnedRule{Rule: decoded[claim], Owner: claim.Owner(), Cookie: s.InstalledCookie(f)}
				r.Switch = s.Switch
				out = append(out, r)
			}
		}
	}
	return out
}
