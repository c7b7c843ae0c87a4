package node

import (
	"context"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
)

const (
	// reachFor is how long another server must have reached more switches than
	// the leader to get the lead, reachPause the least time between two such
	// changes.
	reachFor   = 10 * time.Second
	reachPause = time.Minute
	reachLook  = time.Second
)

// reach follows which servers reach more switches than the leader.
type reach struct{ since map[string]time.Time }

// better returns the server that has reached the most switches, and more than own, for at
// least reachFor, or "" if there is none. switches has the number of switches of each
// server that could lead.
func (r *reach) better(own int, switches map[string]int, now time.Time) string {
	if r.since == nil {
		r.since = map[string]time.Time{}
	}
	for name := range r.since {
		if n, ok := switches[name]; !ok || n <= own {
			delete(r.since, name)
		}
	}
	var best string
	for name, n := range switches {
		if n <= own {
			continue
		}
		if _, ok := r.since[name]; !ok {
			r.since[name] = now
		}
		if now.Sub(r.since[name]) < reachFor {
			continue
		}
		if best == "" || n > switches[best] || n == switches[best] && name < best {
			best = name
		}
	}
	return best
}

// watchReach gives the lead to a server that reaches more switches than this one,
// if that lasts.
func (n *Node) watchReach(ctx context.Context, t store.Term) error {
	var r reach
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause.Aligned(reachLook)):
		}
		switches := map[string]int{}
		for _, m := range n.successors() {
			if peer := n.peers.get(m.Name); peer.fresh() && peer.Quorum && m.Meta.Writes <= n.ownWrites() {
				switches[m.Name] = peer.Switches
			}
		}
		own := n.host.Switches()
		name := r.better(own, switches, time.Now())
		if name == "" || time.Since(time.Unix(0, n.handedOver.Load())) < reachPause {
			continue
		}
		n.handedOver.Store(time.Now().UnixNano())
		n.log.Warn("transferring leadership to a server that reaches more switches", "name", name, "its_switches", switches[name], "own", own)
		if err := n.askToTakeOver(ctx, name, takeOverRequest{Generation: t.Generation(), Switches: true}); err != nil && ctx.Err() == nil {
			n.log.Warn("cannot transfer leadership", "name", name, "error", err)
		}
	}
}
