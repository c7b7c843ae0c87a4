package node

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/cluster/leader"
	"kvnet/cluster/store"
)

// prepareElections creates the leadership once the store is open.
func (n *Node) prepareElections() error {
	found, _ := n.store.Leader()
	n.initial = found.Generation()
	l, err := leader.NewLeadership(leader.LeadershipConfig{
		Store: n.store, Name: n.c.Name, Logger: n.log, Stand: n.waitForCandidacy, Timing: n.timing, Keep: n.keepTerm,
		OnElected: func(ctx context.Context, t store.Term) {
			n.cluster.elections.Inc()
			select {
			case <-n.elected: // an election that ended before work on it began
			default:
			}
			n.elected <- election{ctx, t}
		},
		OnLost: func(store.Term) { n.cluster.lost.Inc() },
	})
	n.leadership = l
	return err
}

// keepTerm reports whether this server goes on leading although the store is late in confirming its term.
// Terms are fenced, so it resigns only if the others may have replaced it, or need to.
func (n *Node) keepTerm(t store.Term, overdue time.Duration) bool {
	n.storeFailed.Store(true) // a read that hangs on the disk never returns an error
	if seen, _ := n.store.Leader(); seen.Generation() > t.Generation() {
		return false
	}
	late := overdue >= n.load.Grace()
	health, embedded := n.store.Health()
	if !embedded {
		return !late // servers that gossip does not know may share the store
	}
	if !n.Others() {
		return true
	}
	others := n.successors()
	for _, m := range others {
		peer := n.peers.get(m.Name)
		if peer.Term > t.Term || late && !health.Quorum && peer.fresh() && peer.Quorum {
			return false
		}
	}
	return 2*(1+len(others)) > health.Voters
}

// Work is what a server does while it leads. ctx ends with the term. After an error the
// node takes a new term.
type Work func(ctx context.Context, t store.Term) error

// Run campaigns for leadership and calls work under each term, until ctx ends, the store
// fails, a server appears that is too old, or this one must go on alone. When shutdown is closed, it hands leadership over and returns.
func (n *Node) Run(ctx context.Context, shutdown <-chan struct{}, work Work) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.leadership.Run(ctx) })
	g.Go(func() error { return n.lead(ctx, work) })
	g.Go(func() error { n.load.Run(ctx); return nil })
	g.Go(func() error { return n.watchLag(ctx) })
	g.Go(func() error { return n.watchWrites(ctx) })
	g.Go(func() error { return n.watchPlan(ctx) })
	g.Go(func() error { return n.beMember(ctx) })
	g.Go(func() error { return n.watchOlderServers(ctx) })
	g.Go(func() error { return n.replaceStoreLeader(ctx) })
	g.Go(func() error { return n.watchPartner(ctx) })
	g.Go(func() error {
		select {
		case <-n.store.Failed():
			return n.store.Err()
		case <-ctx.Done():
		case <-shutdown:
			n.handOver()
			stop()
		}
		return nil
	})
	return g.Wait()
}

// Instance identifies this process in the terms that it takes.
func (n *Node) Instance() string { return n.leadership.Instance() }

// Renew gives up the current term and takes a later one.
func (n *Node) Renew() { n.leadership.Renew() }

// election is a term that was taken; ctx ends with it.
type election struct {
	ctx  context.Context
	term store.Term
}

// lead works under each term that is taken, until ctx ends.
func (n *Node) lead(ctx context.Context, work Work) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case e := <-n.elected:
			if err := n.runTerm(e.ctx, e.term, work); err != nil && e.ctx.Err() == nil {
				n.log.Warn("a leader task stopped; starting a new term", "term", e.term.Term, "error", err)
				n.Renew()
			}
		}
	}
}

// runTerm runs work, and beside it the loops that choose where kvnet's leader and the
// store's leader run.
func (n *Node) runTerm(ctx context.Context, t store.Term, work Work) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return work(ctx, t) })
	g.Go(func() error { return n.watchReach(ctx, t) })
	g.Go(func() error { n.store.KeepAway(ctx, n.present); return nil })
	return g.Wait()
}
