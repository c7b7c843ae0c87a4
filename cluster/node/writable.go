package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
	"kvnet/internal/pause"
)

const (
	// writeCheckInterval is how often a server checks what it can write. That costs a write only after a failure.
	writeCheckInterval = 250 * time.Millisecond
	// After a failed operation, writeProbes writes in a row must fail or exceed writeProbeTimeout.
	writeProbes       = 2
	writeProbeTimeout = time.Second
	// writeRecovery is how long an improvement must last to count, so that a disk at its limit does not
	// attract leadership again and again.
	writeRecovery = 5 * time.Second
)

// storeObserver feeds the store's metrics, and has watchWrites probe the store after a failure.
type storeObserver struct {
	storeMetrics
	n *Node
}

// Operation implements store.Observer.
func (o storeObserver) Operation(op store.Op, took time.Duration, err error) {
	o.storeMetrics.Operation(op, took, err)
	if err == nil && op == store.OpRead { // the others take longer the more they have to do
		o.n.load.AddOperation(took)
	}
	if took >= slowRead {
		pause.Wake(o.n.readAgain)
	}
	if errors.Is(err, store.ErrUnavailable) {
		o.n.storeFailed.Store(true)
	}
}

// writeState smooths the measurements of what a server can write.
type writeState struct {
	writes    gossip.Writes
	confirmed time.Time // when a measurement was last no better than writes
}

// update takes a measurement, and reports whether the state has changed.
func (s *writeState) update(measured gossip.Writes, now time.Time) bool {
	if measured < s.writes && now.Sub(s.confirmed) < writeRecovery {
		return false
	}
	changed := measured != s.writes
	s.writes, s.confirmed = measured, now
	return changed
}

// watchWrites tells the other servers what this one can write, and hands leadership to one that can write
// more. Leadership only moves to a strictly better server, so it stays put if all have the same fault.
func (n *Node) watchWrites(ctx context.Context) error {
	g := n.gossip.Load()
	if g == nil {
		return nil
	}
	var state writeState
	var retry time.Time // of a handover that failed
	for {
		if n.Others() {
			measured, cause := n.measureWrites(ctx)
			if ctx.Err() == nil && state.update(measured, time.Now()) {
				n.publishWrites(g, measured, cause)
			}
			if time.Now().After(retry) && !n.yield(ctx) {
				retry = time.Now().Add(statusInterval)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause.Aligned(writeCheckInterval)):
		}
	}
}

var errLowDisk = errors.New("the disk of the data directory is nearly full")

// measureWrites finds out what this server can write, and why not more.
func (n *Node) measureWrites(ctx context.Context) (gossip.Writes, error) {
	clients, leader := n.store.Room()
	if !leader {
		return gossip.WritesNothing, errLowDisk
	}
	if n.storeFailed.Swap(false) {
		if err := n.probeWrites(ctx); err != nil {
			n.storeFailed.Store(true)
			if h, embedded := n.store.Health(); h.Quorum || !embedded { // otherwise its disk is not to blame
				return gossip.WritesNothing, err
			}
		}
	}
	if !clients {
		return gossip.WritesDecisions, errLowDisk
	}
	return gossip.WritesAll, nil
}

func (n *Node) probeWrites(ctx context.Context) (err error) {
	for range writeProbes {
		probe, cancel := context.WithTimeout(ctx, writeProbeTimeout+n.load.Grace())
		err = n.store.ProbeWrite(probe)
		cancel()
		if err == nil {
			break
		}
	}
	return err
}

func (n *Node) publishWrites(g *gossip.Gossip, w gossip.Writes, cause error) {
	if err := g.UpdateMeta(func(m *gossip.Meta) { m.Writes = w }); err != nil && !errors.Is(err, gossip.ErrClosed) {
		n.log.Warn("cannot advertise whether this server's store is writable", "error", err)
	}
	n.writes.Store(uint32(w))
	if cause == nil {
		n.log.Info("this server can write again")
	} else {
		n.log.Warn("this server's store has limited writes, so it leads only as a last resort", "writes", w, "error", cause)
	}
}

// ownWrites is what this server has told the others that it can write.
func (n *Node) ownWrites() gossip.Writes { return gossip.Writes(n.writes.Load()) }

// betterWriters are the servers that could lead now and can write more than this one, the best first.
func (n *Node) betterWriters() []gossip.Member {
	own := n.ownWrites()
	return slices.DeleteFunc(n.successors(), func(m gossip.Member) bool {
		peer := n.peers.get(m.Name)
		return m.Meta.Writes >= own || !peer.fresh() || !peer.Quorum
	})
}

// mustYield reports whether the last term is this server's, although another can write more.
func (n *Node) mustYield() bool {
	t, _ := n.store.Leader()
	return t.Name == n.c.Name && len(n.betterWriters()) > 0
}

// yield hands the last term over if mustYield says so, whether or not its lease still runs. It returns false if
// that failed.
func (n *Node) yield(ctx context.Context) bool {
	t, _ := n.store.Leader()
	if t.Name != n.c.Name {
		return true
	}
	better := n.betterWriters()
	// A server whose disk hangs does not see later terms in its store.
	if slices.ContainsFunc(better, func(m gossip.Member) bool { return n.peers.get(m.Name).Term > t.Term }) {
		return true
	}
	for _, m := range better {
		err := n.askToTakeOver(ctx, m.Name, takeOverRequest{Generation: t.Generation()})
		if err == nil {
			n.log.Warn("leadership transferred to a server with a healthier store", "name", m.Name)
			return true
		}
		if ctx.Err() == nil {
			n.log.Warn("cannot transfer leadership", "name", m.Name, "error", err)
		}
	}
	return len(better) == 0
}
