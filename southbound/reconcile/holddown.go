package reconcile

import (
	"context"
	"slices"

	"kvnet/model"
	"kvnet/southbound/reconcile/internal/holddown"
)

// EndHoldDowns calls end for the stored hold-downs whose former rules are confirmed gone, until ctx ends.
// end must delete them unless one was written again, and return the store's revision.
func (e *Engine) EndHoldDowns(ctx context.Context, end func(context.Context, []*model.HoldDown) (int64, error)) {
	r := holddown.Releaser{DB: e.cfg.DB, Switches: confirmations{e}, End: end, Logger: e.cfg.Logger}
	r.Run(ctx)
}

// confirmations implements holddown.Switches.
type confirmations struct{ e *Engine }

func (c confirmations) Progress() (revision int64, version uint64) {
	if p := c.e.progress.Load(); p != nil {
		return p.revision, p.version
	}
	return 0, 0
}

func (c confirmations) Programmed() (switches []model.DPID) {
	for _, t := range c.e.selected(0) {
		switches = append(switches, t.dpid)
	}
	for sw := range c.e.cfg.DB.Snapshot().Switches() {
		if c.e.existing(sw.DPID) == nil { // it may be about to make this server its master
			switches = append(switches, sw.DPID)
		}
	}
	return switches
}

func (c confirmations) Clean(d model.DPID, version uint64, created int64) bool {
	t := c.e.existing(d)
	if t != nil && t.Confirmed(version) {
		return true
	}
	db := c.e.cfg.DB.Snapshot()
	if sw := db.Switch(d); sw != nil && sw.Connected && !sw.Foreign || t != nil && t.Connected() {
		return false
	}
	// A physical bridge has no tenant's rules. Deleting a node says that it is gone.
	n := db.NodeByBridge(d)
	if t == nil || n == nil || !slices.Contains([]model.DPID{n.IntegrationDPID(), n.TunnelDPID(), n.GatewayDPID()}, d) {
		return true
	}
	lostAt := t.lostAt.Load()
	if lostAt == 0 && db.NodeState(n.Hostname) == model.NodeInit && n.InitRequest == 0 {
		return true // the node has never come up
	}
	// So a switch that is down reserves only what existed before.
	return created > max(lostAt, c.e.ledFrom)
}
