package reconcile

import (
	"context"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/reconcile/internal/holddown"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// EndHoldDowns calls end for the stored hold-downs whose former rules are confirmed gone, until ctx ends.
// end must delete them unless one was written again, and return the store's revision.
func (e *Engine) EndHoldDowns(ctx context.Context, end func(context.Context, []*model.HoldDown) (int64, error)) {
	e.holdDowns.Run(ctx, end)
}

// HoldDowns returns, for each node, the sorted identifiers that have waited for it for more than a few seconds.
// A switch without a node is named by its datapath id.
func (e *Engine) HoldDowns() map[string][]string {
	byNode := map[string][]string{}
	for identifier, nodes := range e.holdDowns.Slow() {
		for _, node := range nodes {
			byNode[node] = append(byNode[node], identifier)
		}
	}
	for _, identifiers := range byNode {
		slices.Sort(identifiers)
	}
	return byNode
}

// withAwaitedNodes adds to the problem of a hold-down the nodes that it waits for, which no handler knows.
func (e *Engine) withAwaitedNodes(p *model.Problem) *model.Problem {
	const shown = 3
	slow := e.holdDowns.Slow()
	if p.Code != model.CodePending || len(slow) == 0 {
		return p
	}
	db := e.cfg.DB.Snapshot()
	for _, h := range db.HoldDownsAgainst(db.Get(p.Cause.Kind, p.Cause.Key)) {
		if nodes := slow[h.Identifier]; len(nodes) > 0 {
			named := *p
			by := "not confirmed by "
			if h.RulesGone {
				by = "its connections are yet to be deleted by the agent of "
			}
			named.Message += " (" + by + strings.Join(nodes[:min(len(nodes), shown)], ", ") + ")"
			return &named
		}
	}
	return p
}

// confirmations implements holddown.Switches.
type confirmations struct{ e *Engine }

func (c confirmations) Plan() *holddown.Plan { return c.e.progress.Load() }

func (c confirmations) Programmed() (switches []model.DPID) {
	for _, t := range c.e.selected(0) {
		switches = append(switches, t.dpid)
	}
	db := c.e.cfg.DB.Snapshot()
	for sw := range db.Switches() { // it may be about to make this server its master
		switches = append(switches, sw.DPID)
	}
	for n := range db.Nodes() {
		if n.HasRole() && n.TunnelDPID() != 0 {
			switches = append(switches, n.TunnelDPID())
		}
	}
	slices.Sort(switches)
	return slices.Compact(switches)
}

func (c confirmations) Contents(d model.DPID) *switchsync.Contents {
	if t := c.e.existing(d); t != nil {
		return t.Contents()
	}
	return nil
}

func (c confirmations) LostAt(d model.DPID) int64 {
	if t := c.e.existing(d); t != nil {
		return t.lostAt.Load()
	}
	return 0
}
