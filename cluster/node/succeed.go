package node

import (
	"context"
	"slices"

	"kvnet/cluster/gossip"
)

// replaceStoreLeader has the store replace its own (etcd's) leader as soon as the
// gossip knows that the server on which that is has failed.
func (n *Node) replaceStoreLeader(ctx context.Context) error {
	g := n.gossip.Load()
	if g == nil {
		return nil
	}
	for {
		changed := g.Changes()
		if h, ok := n.store.Health(); ok && h.Leader != "" {
			leader, _ := n.store.Leader()
			if turn, ok := successionTurn(g.Members(), g.ClusterID(), n.c.Name, h.Leader, leader.Name, h.Voters); ok {
				if err := n.store.Succeed(ctx, h.Leader, turn); err != nil && ctx.Err() == nil {
					n.log.Warn("cannot campaign for etcd leader; waiting for etcd's own election", "dead", h.Leader, "error", err)
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// successionTurn reports whether server own should become a candidate for the store's leader
// because the member dead has failed, and how many others come before it. Candidates
// come in descending order of their names. Kvnet's leader is the last one, because the two
// leaders should be on different servers. Without a majority of the voters there is none.
func successionTurn(members []gossip.Member, cluster, own, dead, leader string, voters int) (turn int, ok bool) {
	var living []string
	failed := false
	for _, m := range members {
		switch {
		case m.Name == dead:
			failed = m.State == gossip.Failed
		case m.State == gossip.Alive && m.Meta.ClusterID == cluster:
			living = append(living, m.Name)
		}
	}
	if !failed || 2*len(living) <= voters {
		return 0, false
	}
	slices.Sort(living)
	slices.Reverse(living)
	if i := slices.Index(living, leader); i >= 0 {
		living = append(slices.Delete(living, i, i+1), leader)
	}
	turn = slices.Index(living, own)
	return turn, turn >= 0
}
