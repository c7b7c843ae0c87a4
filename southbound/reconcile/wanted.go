package reconcile

import (
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Wanted calls rule for each rule that stands for a switch, with ports by name, and returns the
// switch's groups.
func (e *Engine) Wanted(d model.DPID, rule func(flow.Rule, flow.Owner)) map[uint32]flow.Group {
	return e.WantedShared(d, func(r flow.Rule, first flow.Owner, _ []flow.Owner) { rule(r, first) })
}

// WantedShared is Wanted that also names the other owners that want the same rule, or a part of it.
func (e *Engine) WantedShared(d model.DPID, rule func(r flow.Rule, first flow.Owner, others []flow.Owner)) map[uint32]flow.Group {
	groups := map[uint32]flow.Group{}
	t := e.existing(d)
	if t == nil {
		return groups
	}
	wanted := t.Snapshot().Target
	for f := range wanted.Flows(ruleset.AllKeys) {
		var others []flow.Owner
		for _, claim := range f.Claims[1:] {
			if !claim.ConflictsWith(f.Rule()) {
				others = append(others, claim.Owner())
			}
		}
		slices.Sort(others)
		rule(wanted.Decode(f), f.Rule().Owner(), others)
	}
	for _, id := range wanted.GroupIDs() {
		groups[id] = wanted.Group(id)[0].Group
	}
	return groups
}
