package vswitch

import (
	"slices"
	"time"

	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
)

const (
	// resetAfter is how long a bridge may be disconnected. A new controller tries every 8 s.
	resetAfter = 10 * time.Second
	// resetInterval leaves new controllers the time to reach their longest timeout.
	resetInterval = 2 * time.Minute
	// slowBackoff is their max_backoff in milliseconds, until they have connected.
	slowBackoff int64 = 8000
)

// resetControllers has the controllers of disconnected bridges created anew. Open vSwitch uses max_backoff as
// its connection timeout too, so it never connects to a slower server. Version 3.1 ignores a new value while it is
// disconnected, but gives a new controller up to 8 s; 4.0 needs slowBackoff for that. A placeholder keeps the bridge's rules meanwhile.
//
// It returns the bridges that are wanted now, and the time until it must be called again.
func (k *Keeper) resetControllers(v *view, want []bridges.Bridge) (_ []bridges.Bridge, again time.Duration) {
	if k.cfg.Connected == nil {
		return want, 0
	}
	want = slices.Clone(want)
	resets := map[string]time.Time{}
	for i, b := range want {
		connected, placeholder := v.controllerState(b)
		if connected || len(b.Controllers) == 0 || v.bridges[b.Name] == nil || k.cfg.Connected(datapathID(v.bridges[b.Name])) {
			continue
		}
		due, known := k.resets[b.Name]
		switch {
		case !known:
			due = time.Now().Add(resetAfter)
		case time.Now().Before(due):
		case placeholder && v.applied():
			k.log.Warn("a bridge cannot connect to any server; allowing it more time for the handshake", "bridge", b.Name)
			due = time.Now().Add(resetInterval)
		case placeholder || v.applied():
			want[i].Controllers = []string{nowhere}
		default: // ovs-vswitchd is down
			due = time.Now().Add(resetAfter)
		}
		resets[b.Name] = due
		again = earliest(again, time.Until(due))
	}
	k.resets = resets
	return want, again
}

// controllerState reports whether a bridge is connected to a wanted controller, and whether it has the placeholder.
func (v *view) controllerState(b bridges.Bridge) (connected, placeholder bool) {
	row := v.bridges[b.Name]
	if row == nil {
		return false, false
	}
	for _, id := range ovsdb.Atoms[ovsdb.UUID](row, "controller") {
		if c := v.tables.Get(tableController, id); c != nil {
			target := ovsdb.Atom[string](c, "target")
			connected = connected || ovsdb.Atom[bool](c, "is_connected") && slices.Contains(b.Controllers, target)
			placeholder = placeholder || target == nowhere
		}
	}
	return connected, placeholder
}
