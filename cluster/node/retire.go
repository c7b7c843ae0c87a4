package node

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
)

const (
	retireInterval = time.Second
	// retireAfter is how long a server must be down before its Node is looked up. It outlasts a restart.
	retireAfter = 10 * time.Second
	// retireTimeout bounds the lookup and the removal.
	retireTimeout = 15 * time.Second
	// storeDialTimeout allows for one lost SYN.
	storeDialTimeout = 2 * time.Second
)

// KubernetesNodes has the Nodes of Kubernetes. A server belongs to the Node with its name.
type KubernetesNodes interface {
	// NodeUID returns "" if the cache, which may be empty or outdated, lacks the Node.
	NodeUID(name string) string
}

// RetireServers removes the servers that are down and whose Nodes have been deleted, until ctx ends.
// They would keep their votes otherwise, and replacing machines one by one would destroy the quorum.
func (n *Node) RetireServers(ctx context.Context, t store.Term, nodes KubernetesNodes) error {
	if _, embedded := n.store.Health(); !embedded {
		return nil
	}
	r := &retirer{node: n, term: t, nodes: nodes}
	var logged string
	for pause.For(ctx, pause.Aligned(retireInterval)) {
		switch err := r.reconcile(ctx); {
		case errors.Is(err, store.ErrNotLeader):
			return err
		case err != nil && ctx.Err() == nil && err.Error() != logged:
			logged = err.Error()
			n.log.Warn("cannot compare the servers with their Nodes; retrying", "error", err)
		}
	}
	return nil
}

// retirer is the state of RetireServers.
type retirer struct {
	node  *Node
	term  store.Term
	nodes KubernetesNodes

	recorded  store.ServerNodes
	loaded    bool
	downSince map[uint64]time.Time // by member ID
}

func (r *retirer) reconcile(ctx context.Context) (err error) {
	if !r.loaded {
		if r.recorded, err = r.node.store.ServerNodes(ctx); err != nil {
			return err
		}
		r.loaded = true
	}
	if m := r.node.c.Dropped; m.ID != 0 && r.recorded.HadNode(m) && !r.recorded.WasRetired(m.ID) {
		if err := r.record(ctx, r.recorded.Retire(m)); err != nil {
			return err
		}
	}
	members := r.node.peers.members()
	if len(members) == 0 {
		return nil // they have not been read yet
	}
	if err := r.record(ctx, r.recorded.Update(members, r.nodes.NodeUID)); err != nil {
		return err
	}
	downSince := map[uint64]time.Time{}
	defer func() { r.downSince = downSince }()
	for _, m := range members {
		if m.Name == r.node.c.Name || r.node.alive(m.Name) || !r.recorded.HadNode(m) || r.nodes.NodeUID(m.Name) != "" {
			continue
		}
		since, known := r.downSince[m.ID]
		switch {
		case !known:
			since = time.Now()
		case time.Since(since) > retireAfter+r.node.load.Grace():
			err = errors.Join(err, r.retire(ctx, m))
			since = time.Now()
		}
		downSince[m.ID] = since
	}
	return err
}

// retire removes a member that no other reaches by gossip, unless its store's port is open or it has a Node.
func (r *retirer) retire(ctx context.Context, m store.Member) error {
	ctx, cancel := context.WithTimeout(ctx, retireTimeout+r.node.load.Grace())
	defer cancel()
	if gone, err := r.node.isGone(ctx, m); !gone {
		return err
	}
	if err := r.record(ctx, r.recorded.Retire(m)); err != nil {
		return err
	}
	if err := r.node.store.RemoveDead(ctx, m); err != nil {
		return err
	}
	r.node.log.Info("removed a server that is down and whose Node has been deleted", "member", m.Name)
	return nil
}

func (r *retirer) record(ctx context.Context, next store.ServerNodes) error {
	if slices.Equal(next, r.recorded) {
		return nil
	}
	if err := r.node.store.PutServerNodes(ctx, r.term, next); err != nil {
		r.loaded = false // the write may have succeeded
		return err
	}
	r.recorded = next
	r.node.log.Info("recorded which servers have Nodes")
	return nil
}

// isGone reports whether the store's port of a member is closed, and its Node is deleted.
func (n *Node) isGone(ctx context.Context, m store.Member) (bool, error) {
	if acceptsConnections(ctx, m.Address) {
		return false, nil
	}
	uid, err := n.host.LookUpNode(ctx, m.Name)
	return err == nil && uid == "", err
}

// acceptsConnections finds a server that is paused, or cut off from gossip only.
func acceptsConnections(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: storeDialTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was written
	return true
}
