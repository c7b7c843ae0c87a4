package reconcile

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/reconcile/internal/announce"
)

// target returns the target of a switch, which it creates if there is none.
func (e *Engine) target(d model.DPID) *target {
	if t := e.existing(d); t != nil {
		return t
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.targetLocked(d)
}

func (e *Engine) targetLocked(d model.DPID) *target {
	t := e.targets[d]
	if t == nil {
		t = newTarget(e, d)
		e.targets[d] = t
		e.startLocked(t)
	}
	return t
}

func (e *Engine) existing(d model.DPID) *target {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.targets[d]
}

// selected returns the target of a switch, or with 0 all in order.
func (e *Engine) selected(d model.DPID) []*target {
	e.mu.RLock()
	targets := slices.Collect(maps.Values(e.targets))
	e.mu.RUnlock()
	targets = slices.DeleteFunc(targets, func(t *target) bool { return d != 0 && t.dpid != d })
	slices.SortFunc(targets, func(a, b *target) int { return cmp.Compare(a.dpid, b.dpid) })
	return targets
}

// forget removes a target that has neither a session nor rules. Only the goroutine of Run may call it, so that no version is lost.
func (e *Engine) forget(t *target) {
	if n := e.cfg.DB.Snapshot().NodeByBridge(t.dpid); n != nil && n.HasRole() && n.TunnelDPID() == t.dpid && t.lostAt.Load() != 0 {
		return // without tunnel networks br-tun needs no rules, but hold-downs depend on those that it still has
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if t.Connected() || !t.Version().Empty() {
		return
	}
	delete(e.targets, t.dpid)
	if t.stop != nil {
		t.stop()
	}
}

func (e *Engine) startSyncers(ctx context.Context) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ctx = ctx
	for _, t := range e.targets {
		e.startLocked(t)
	}
}

func (e *Engine) startLocked(t *target) {
	if e.ctx == nil {
		return
	}
	ctx, cancel := context.WithCancel(e.ctx)
	t.stop = cancel
	e.running.Go(func() {
		defer cancel()
		t.Run(ctx)
		t.responders.Disconnected()
	})
}

// stopSyncers waits for the syncers, whose context has ended.
func (e *Engine) stopSyncers() {
	e.mu.Lock()
	e.ctx = nil
	e.mu.Unlock()
	e.running.Wait()
	e.waves.Wait()
}

// gateways returns the responders of the bridges that run routers, with the MACs that they probe from.
func (e *Engine) gateways() map[*announce.Switch]model.MAC {
	db := e.cfg.DB.Snapshot()
	gateways := map[*announce.Switch]model.MAC{}
	for n := range db.Gateways() {
		if t := e.existing(n.GatewayDPID()); t != nil {
			gateways[t.responders] = desired.ExternalMAC(db.View, n.Hostname)
		}
	}
	return gateways
}
