package reconcile

import (
	"maps"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// waitingToBeHeard lists the owners whose changes wait for a switch that was connected
// and is not heard now.
func (t *target) waitingToBeHeard(f Filter) (out []OwnerProblem) {
	t.mu.Lock()
	heard := t.upSince.IsZero() || t.session != nil && !t.e.announcer.isSilent(t.dpid)
	t.mu.Unlock()
	if heard {
		return nil
	}
	owners := map[flow.Owner]struct{}{}
	add := func(o flow.Owner) {
		if o != "" && f.owner(o) {
			owners[o] = struct{}{}
		}
	}
	inTurns(&t.mu, cellsIn(t.cells), func(_ uint64, c *cell) {
		switch w := c.winner(); {
		case !c.dirty && !c.inflight:
		case w != nil && !c.missing && (!c.have || c.want != c.haveCookie):
			add(w.owner)
		case w == nil && c.have && !f.WithoutRemovals:
			add(c.haveOwner())
		}
	}, nil)
	inTurns(&t.mu, maps.All(t.groups), func(_ uint32, g *groupCell) {
		if w := g.winner(); w != nil && (g.dirty || g.inflight) && (!g.have || !g.got.Equal(w.group)) {
			add(w.owner)
		}
	}, nil)
	for o := range owners {
		out = append(out, OwnerProblem{o, model.Problemf(model.CodeSwitchOffline, t.ref(), "switch %s to reconnect", t.dpid)})
	}
	return out
}
