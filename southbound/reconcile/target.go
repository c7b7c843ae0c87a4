package reconcile

import (
	"context"
	"sync/atomic"
	"time"

	"kvnet/model"
	"kvnet/southbound/reconcile/internal/adopt"
	"kvnet/southbound/reconcile/internal/announce"
	"kvnet/southbound/reconcile/internal/ruleset"
	"kvnet/southbound/reconcile/internal/switchsync"
	"kvnet/southbound/reconcile/internal/zones"
)

// target is one switch. It is the environment of its syncer, and forwards the syncer's reports to those who follow them.
type target struct {
	*switchsync.Syncer
	engine *Engine
	dpid   model.DPID
	stop   context.CancelFunc // of the syncer; guarded by Engine.mu

	zones      *zones.Tracker
	responders *announce.Switch
	packetIns  packetRoutes
	// lostAt is the store's revision when the last session ended. The switch has no rule of a later object.
	lostAt atomic.Int64
}

func newTarget(e *Engine, d model.DPID) *target {
	t := &target{engine: e, dpid: d, zones: e.zones.NewTracker(e.cfg.Logger.With("switch", d))}
	t.Syncer = switchsync.New(d, &e.syncers, t, t)
	t.responders = e.announcer.NewSwitch(d, t.Wake)
	return t
}

// Ports implements switchsync.Environment.
func (t *target) Ports() (ruleset.Ports, bool) {
	db := t.engine.cfg.DB.Snapshot()
	ports := ruleset.Ports{}
	for p := range db.SwitchPorts(t.dpid) {
		ports[p.Name] = p.Number
	}
	sw := db.Switch(t.dpid)
	return ports, sw != nil && sw.Connected
}

// Assembling implements switchsync.Environment.
func (t *target) Assembling() bool {
	db := t.engine.cfg.DB.Snapshot()
	n := db.NodeByBridge(t.dpid)
	return n != nil && !db.NodeStatus(n.Hostname).Operable()
}

// Urgent implements switchsync.Environment: a gateway with routers may be taking them over.
func (t *target) Urgent() bool {
	db := t.engine.cfg.DB.Snapshot()
	n := db.NodeByBridge(t.dpid)
	if n == nil || t.dpid == n.IntegrationDPID() && n.RunsVMs() {
		return false
	}
	for range db.RoutersByGateway(n.Hostname) {
		return true
	}
	return false
}

// Blocks implements switchsync.Environment.
func (*target) Blocks(foreignCookies []uint64) string { return adopt.Needed(foreignCookies) }

// Admits implements switchsync.Environment.
func (t *target) Admits(connectedFor time.Duration) bool {
	return t.engine.holdDowns.Admits(t.dpid, connectedFor, t.Contents)
}

// Wanted implements switchsync.Observer.
func (t *target) Wanted(f *ruleset.Flow, wanted bool) {
	t.responders.Wanted(f, wanted)
	if f.Rule().ToController() {
		t.packetIns.update(f, wanted)
	}
}

// Installed implements switchsync.Observer.
func (t *target) Installed(f *ruleset.Flow, installed bool) { t.responders.Installed(f, installed) }

// Disconnected implements switchsync.Observer.
func (t *target) Disconnected() { t.responders.Disconnected() }

// Read implements switchsync.Observer.
func (t *target) Read(ctx context.Context, c *switchsync.Conn, r switchsync.Reading) error {
	if c.Blocked() == "" {
		t.responders.Read(r.Wanted, len(c.Unwanted()) > 0)
	} else {
		t.responders.Disconnected()
	}
	t.Admits(0) // starts what the first changes may wait for, because the zones can take a second
	return t.zones.Read(ctx, c, t.engine.cfg.DB.Snapshot(), r.Wanted, r.Markers)
}

// Sending implements switchsync.Observer.
func (t *target) Sending(ctx context.Context, c *switchsync.Conn, additions []*ruleset.Flow) (packets []switchsync.Packet, _ error) {
	if err := t.zones.Sending(ctx, c, additions); err != nil {
		return nil, err
	}
	for _, f := range additions {
		for _, m := range t.responders.Sending(f, c.Target().Ports) {
			packets = append(packets, switchsync.Packet{Owner: f.Rule().Owner(), Message: m})
		}
	}
	return packets, nil
}

// Idle implements switchsync.Observer.
func (t *target) Idle(ctx context.Context, c *switchsync.Conn) (time.Time, error) {
	t.engine.cfg.Progress.Fire()
	if len(c.Unwanted()) == 0 && t.responders.Cleaned() {
		for gateway := range t.engine.gateways() {
			if gateway != t.responders {
				gateway.Defend()
			}
		}
	}
	due, nextPacket := t.responders.Due(c.Target().Ports)
	for _, m := range due {
		if err := c.Session.Send(ctx, m); err != nil {
			t.engine.cfg.Logger.Warn("cannot send a gratuitous ARP or neighbour advertisement", "switch", t.dpid, "error", err)
			break
		}
	}
	nextSweep, err := t.zones.Sweep(ctx, c)
	return switchsync.Earliest(nextPacket, nextSweep), err
}
