package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
)

// When the only machine of a control plane is replaced, a second server joins, and the first one's machine is deleted.
// The second has no quorum then, so no leader can retire the first. It goes on alone instead, on the same evidence.

// SurvivorError ends Run. The caller passes Gone to store.DropMember after Leave, and starts again with Config.Dropped.
type SurvivorError struct{ Gone store.Member }

// Error implements error.
func (e SurvivorError) Error() string {
	return fmt.Sprintf("the only other server, %s, is down, and its Node has been deleted", e.Gone.Name)
}

// watchPartner returns a SurvivorError when this server may go on alone, and nil when ctx ends.
func (n *Node) watchPartner(ctx context.Context) error {
	var logged string
	for since := time.Now(); pause.For(ctx, pause.Aligned(retireInterval)); {
		own, partner, lost := n.lostPartner()
		if !lost {
			since = time.Now()
		}
		if time.Since(since) <= retireAfter {
			continue
		}
		switch survives, err := n.survives(ctx, own, partner); {
		case survives:
			return SurvivorError{partner}
		case err != nil && ctx.Err() == nil && err.Error() != logged:
			logged = err.Error()
			n.log.Warn("cannot look up whether the other server's Node has been deleted; retrying", "error", err)
		}
	}
	return nil
}

// lostPartner reports whether this server is one of two members, which both vote, and the other is down.
func (n *Node) lostPartner() (own, partner store.Member, lost bool) {
	members := n.peers.members()
	i := slices.IndexFunc(members, func(m store.Member) bool { return m.Name == n.c.Name })
	if health, embedded := n.store.Health(); !embedded || health.Quorum || len(members) != 2 || i < 0 {
		return own, partner, false
	}
	own, partner = members[i], members[1-i]
	return own, partner, !own.Learner && !partner.Learner && !n.alive(partner.Name)
}

// survives is never true for both of two servers. Each finds the other's Node deleted before it finds its own, as
// recorded, and a Node that is deleted never returns with its UID.
func (n *Node) survives(ctx context.Context, own, partner store.Member) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, retireTimeout)
	defer cancel()
	recorded, err := n.store.ServerNodes(ctx)
	if err != nil || !recorded.HadNode(partner) {
		return false, err
	}
	if gone, err := n.isGone(ctx, partner); !gone {
		return false, err
	}
	uid, err := n.host.LookUpNode(ctx, own.Name)
	return err == nil && recorded.HasNode(own, uid), err
}
