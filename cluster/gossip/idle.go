package gossip

import (
	"context"
	"time"
)

// idleInterval replaces memberlist's intervals while no other member is known, not even a failed one.
const idleInterval = 10 * time.Second

// idleAlone slows memberlist's probes and gossip while they have no recipient, until ctx ends.
func (g *Gossip) idleAlone(ctx context.Context, found []*time.Ticker, probeInterval time.Duration) {
	intervals := []time.Duration{probeInterval, g.gossipInterval} // in memberlist's order
	for len(found) == len(intervals) {
		members, changed := g.view.members()
		if alone := len(members) == 1; g.idle.Swap(alone) != alone {
			for i, interval := range intervals {
				if alone {
					interval = idleInterval
				}
				found[i].Reset(interval)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
