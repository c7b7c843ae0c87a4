package node

import (
	"context"
	"sync/atomic"
	"time"

	"kvnet/internal/pause"
)

const (
	lagInterval = 5 * time.Second
	lagTimeout  = 2 * time.Second
	// etcd repeats a read every half second. Each response after the second then stops its Raft loop for
	// a second, unless another read is waiting. So a read that took slowRead is followed by one.
	slowRead = time.Second
)

// lag is how far this server's snapshot is behind the store.
type lag struct {
	stored atomic.Int64 // the store's revision when it was last asked
	delay  atomic.Int64 // nanoseconds that the snapshot took to reach it
}

// revisions is by how many revisions a snapshot is behind what is known of the
// store.
func (l *lag) revisions(snapshot int64) int64 { return max(0, l.stored.Load()-snapshot) }

// watchLag asks the store for its revision now and then, and waits a moment until
// the snapshot has reached it.
func (n *Node) watchLag(ctx context.Context) error {
	for {
		n.measureLag(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-n.readAgain:
		case <-time.After(pause.Aligned(lagInterval)):
		}
	}
}

func (n *Node) measureLag(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout+n.load.Grace())
	defer cancel()
	revision, err := n.store.Revision(ctx)
	if err != nil {
		return // the store's own metrics count that
	}
	asked := time.Now()
	n.lag.stored.Store(revision)
	// If the wait ends before, its time is the least that the lag can be.
	_ = n.host.DB.WaitRevision(ctx, revision)
	n.lag.delay.Store(int64(time.Since(asked)))
}

// Lag returns how many revisions a snapshot is behind the store, and how long this server
// took to catch up at the last measurement.
func (n *Node) Lag(snapshot int64) (revisions int64, delay time.Duration) {
	return n.lag.revisions(snapshot), time.Duration(n.lag.delay.Load())
}
