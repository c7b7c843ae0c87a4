package reconcile

import (
	"maps"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// Wanted calls rule for each rule that stands for a switch, with ports by name, and returns the
// switch's groups. While something changes it may show a part of the change.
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
	var rules []flow.Rule
	var owners []flow.Owner
	var others [][]flow.Owner
	inTurns(&t.mu, t.everyCell(anyOwner), func(_ uint64, c *cell) {
		if w := c.winner(); w != nil {
			var sharing []flow.Owner
			for _, x := range c.others() {
				if !c.loses(x) {
					sharing = append(sharing, x.owner)
				}
			}
			rules, owners, others = append(rules, c.stands()), append(owners, w.owner), append(others, sharing)
		}
	}, func() {
		for i, r := range rules {
			rule(r, owners[i], others[i])
		}
		rules, owners, others = rules[:0], owners[:0], others[:0]
	})
	inTurns(&t.mu, maps.All(t.groups), func(id uint32, g *groupCell) {
		if w := g.winner(); w != nil {
			groups[id] = w.group
		}
	}, nil)
	return groups
}

// Planned reports whether the engine has computed the rules of the whole state once.
func (e *Engine) Planned() bool { return e.planned.Load() }
