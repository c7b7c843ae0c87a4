package reconcile

import (
	"fmt"
	"hash/maphash"
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// ruleID identifies a rule among those of all switches.
type ruleID struct {
	dpid  model.DPID
	scope flow.Scope
	key   key
}

func ruleIDOf(r *flow.Rule) ruleID {
	id := ruleID{dpid: r.Switch, key: packKey(r.Table, r.Priority, &r.Match)}
	if r.Shared != nil {
		id.scope = r.Shared.Scope
	}
	return id
}

// mergeDuplicates returns an owner's set with one rule for each match and one group for each id.
// Duplicates are treated like the claims of two owners: equal ones agree, and conjunctions add up.
// Otherwise the first is kept, and conflicts describes the others.
func mergeDuplicates(set flow.Set) (merged flow.Set, conflicts []string) {
	if mayHaveDuplicates(set.Rules) {
		set.Rules, conflicts = mergeRules(set.Rules)
	}
	if len(set.Groups) > 1 {
		var more []string
		set.Groups, more = mergeGroups(set.Groups)
		conflicts = append(conflicts, more...)
	}
	return set, conflicts
}

// mayHaveDuplicates compares hashes, so that the usual small set costs no allocation.
func mayHaveDuplicates(rules []flow.Rule) bool {
	if len(rules) < 2 {
		return false
	}
	hashes := make([]uint64, 0, 64)
	var ofKey uint64
	for i := range rules {
		r := &rules[i]
		if !repeatsKey(rules, i) {
			ofKey = maphash.Comparable(hashSeed, packKey(r.Table, r.Priority, &r.Match))
		}
		hashes = append(hashes, ofKey+uint64(r.Switch))
	}
	slices.Sort(hashes)
	return len(slices.Compact(hashes)) < len(rules)
}

func mergeRules(rules []flow.Rule) (merged []flow.Rule, conflicts []string) {
	index := make(map[ruleID]int, len(rules))
	for _, r := range rules {
		id := ruleIDOf(&r)
		i, seen := index[id]
		if !seen {
			index[id] = len(merged)
			merged = append(merged, r)
			continue
		}
		first := &merged[i]
		a := claim{actions: first.Actions, gotoTo: first.Goto, announce: first.Announce}
		b := claim{actions: r.Actions, gotoTo: r.Goto, announce: r.Announce}
		switch {
		case a.equal(b):
		case a.shares() && b.shares():
			first.Actions = slices.Concat(first.Actions, r.Actions) // handlers share slices between rules
		default:
			conflicts = append(conflicts, fmt.Sprintf("rule %s on switch %s", r, r.Switch))
		}
	}
	return merged, conflicts
}

func mergeGroups(groups []flow.Group) (merged []flow.Group, conflicts []string) {
	type groupID struct {
		dpid model.DPID
		id   uint32
	}
	index := make(map[groupID]int, len(groups))
	for _, g := range groups {
		id := groupID{g.Switch, g.ID}
		if i, seen := index[id]; !seen {
			index[id] = len(merged)
			merged = append(merged, g)
		} else if !merged[i].Equal(g) {
			conflicts = append(conflicts, fmt.Sprintf("%s on switch %s", g, g.Switch))
		}
	}
	return merged, conflicts
}
