package node

import (
	"context"
	"errors"
	"slices"

	"kvnet/cluster/gossip"
	"kvnet/internal/pause"
)

// A server needs a minute to compute the rules of a large site, and would serve no switch meanwhile. So it lets others lead.

func (n *Node) isUnplanned() bool {
	_, leads := n.leadership.Term()
	return !leads && n.host.Planned != nil && !n.host.Planned()
}

// ownFitness has the fields that gossip.CompareFitness reads.
func (n *Node) ownFitness() gossip.Meta {
	return gossip.Meta{RulesVersion: n.c.RulesVersion, Writes: n.ownWrites(), Unplanned: n.isUnplanned()}
}

// yieldsToPlanned reports whether this server lacks a plan, and a fitter one has a plan. The others may not know that yet.
func (n *Node) yieldsToPlanned() bool {
	own := n.ownFitness()
	return own.Unplanned && slices.ContainsFunc(n.successors(), func(m gossip.Member) bool {
		return !m.Meta.Unplanned && gossip.CompareFitness(m.Meta, own) < 0
	})
}

// watchPlan tells the others while this server lacks a plan. It takes two checks, so a small site's servers never do.
func (n *Node) watchPlan(ctx context.Context) error {
	g := n.gossip.Load()
	for was, told := false, false; g != nil && pause.For(ctx, pause.Aligned(candidacyCheck)); {
		is := n.isUnplanned()
		if lasts := is && was; lasts != told {
			if err := g.UpdateMeta(func(m *gossip.Meta) { m.Unplanned = lasts }); err != nil && !errors.Is(err, gossip.ErrClosed) {
				n.log.Warn("cannot tell the other servers whether this one has computed its rules", "error", err)
			}
			told = lasts
		}
		was = is
	}
	return nil
}
