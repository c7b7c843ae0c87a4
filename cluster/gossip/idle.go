package gossip

import (
	"context"
	"time"

	"kvnet/cluster/internal/tickers"
)

// idleInterval replaces memberlist's intervals while no other member is known, not even a failed one.
const idleInterval = 10 * time.Second

// idleAlone slows memberlist's probes and gossip while they have no recipient, until ctx ends.
func (g *Gossip) idleAlone(ctx context.Context, probeInterval time.Duration) {
	intervals := []time.Duration{probeInterval, g.gossipInterval} // in memberlist's order
	found := tickers.In(g.ml, "tickers")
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
