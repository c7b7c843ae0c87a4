package plan

import (
	"fmt"
	"slices"

	"kvnet/southbound/flow"
)

// mergeRules returns one rule for each key. Duplicates are treated like the claims of two owners: equal ones agree,
// and conjunctions add up. Otherwise the first is kept, and conflicts describes the others.
func mergeRules(rules []*flow.Rule) (merged []*flow.Rule, conflicts []string) {
	byKey := make(map[flow.Key]*flow.Rule, len(rules))
	for _, r := range rules {
		switch first := byKey[r.Key()]; {
		case first == nil:
			first = new(*r)
			byKey[r.Key()] = first
			merged = append(merged, first)
		case sameEffect(first, r):
		case first.IsClause() && r.IsClause():
			first.Actions = slices.Concat(first.Actions, r.Actions) // handlers share slices between rules
		default:
			conflicts = append(conflicts, fmt.Sprintf("rule %s on switch %s", r, r.Switch))
		}
	}
	return merged, conflicts
}

func sameEffect(a, b *flow.Rule) bool {
	return a.Goto == b.Goto && slices.Equal(a.Actions, b.Actions) && a.Announce.Equal(b.Announce)
}

// mergeGroups is mergeRules for groups.
func mergeGroups(groups []flow.Group) (merged []flow.Group, conflicts []string) {
	type groupID struct {
		destination
		id uint32
	}
	index := make(map[groupID]int, len(groups))
	for _, g := range groups {
		id := groupID{destination{g.Switch, g.Scope}, g.ID}
		if i, seen := index[id]; !seen {
			index[id] = len(merged)
			merged = append(merged, g)
		} else if !merged[i].Equal(g) {
			conflicts = append(conflicts, fmt.Sprintf("%s on switch %s", g, g.Switch))
		}
	}
	return merged, conflicts
}
