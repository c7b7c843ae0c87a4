package node

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
	"kvnet/internal/pause"
)

// A machine may return with its disk after its server was retired, as after kubeadm reset. That server joins again
// with an empty store. One that an administrator has removed stays out.

const (
	retiredKind = "cluster/retired"
	// retiredTimeout is how long a removed server looks for a member to ask.
	retiredTimeout = 10 * time.Second
)

// serveRetired tells whether the member with an ID was retired. Its name may have had a later member since.
func (n *Node) serveRetired(ctx context.Context, _ gossip.Member, payload []byte) ([]byte, error) {
	member, err := strconv.ParseUint(string(payload), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("read the member's ID: %w", err)
	}
	st := n.opened.Load()
	if st == nil {
		return nil, errNotOpen
	}
	// The sender gives up its data, which only a cluster with a quorum can do without.
	if _, err := st.Linearizable(ctx); err != nil {
		return nil, err
	}
	recorded, err := st.ServerNodes(ctx)
	if err != nil {
		return nil, err
	}
	return json.Marshal(recorded.WasRetired(member))
}

// mayRejoin reports whether this server, which the store has refused as a removed member, should join again.
func (n *Node) mayRejoin(ctx context.Context, member uint64) bool {
	g := n.gossip.Load()
	if g == nil || !n.c.clustered() { // without its data it would bootstrap a cluster of its own
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, retiredTimeout)
	defer cancel()
	for pause.For(ctx, 200*time.Millisecond) {
		for _, m := range n.successors() {
			var retired bool
			if b, err := g.Call(ctx, m.Name, retiredKind, strconv.AppendUint(nil, member, 10)); err == nil && json.Unmarshal(b, &retired) == nil {
				return retired
			}
		}
	}
	return false
}

// forgetCluster undoes a start with the data of a removed member.
func (n *Node) forgetCluster(ctx context.Context) error {
	n.log.Warn("this server was removed after its Node had been deleted; it joins again with an empty store")
	if err := n.gossip.Swap(nil).Close(ctx); err != nil {
		return err
	}
	return store.SetAside(n.c.DataDir)
}
