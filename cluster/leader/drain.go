package leader

import (
	"slices"
	"time"

	"kvnet/model/decide"
	"kvnet/model/state"
)

// drainPace is the least time between two routers that leave a drained gateway, so that each
// has arrived before the next one goes.
const drainPace = 500 * time.Millisecond

// noteDrained remembers whether a gateway is drained.
func (d *Decider) noteDrained(snap state.Snapshot, hostname string) {
	if n := snap.Node(hostname); n != nil && n.Drained {
		d.drained[hostname] = struct{}{}
	} else {
		delete(d.drained, hostname)
	}
}

// leaving is the router that leaves a drained gateway now; empty: none. more reports whether
// to ask again soon. Routers of a gateway that isn't able move without that, or can't.
func (d *Decider) leaving(snap state.Snapshot, g decide.Gateways) (router string, more bool) {
	if !g.Free() {
		return "", false
	}
	for h := range d.drained {
		if !slices.Contains(g.Able, h) {
			continue
		}
		for r := range snap.RoutersByGateway(h) {
			// A router stays if it would lose a network on every other gateway.
			g.Leaving = r
			if router := snap.Router(r); router == nil || !g.Moves(snap, router) {
				continue
			}
			if time.Since(d.left) < drainPace {
				return "", true
			}
			d.left = time.Now()
			return r, true
		}
	}
	return "", false
}
