package etcd

import (
	"context"
	"time"

	"kvnet/cluster/internal/tickers"
	"kvnet/internal/pause"
)

const (
	// idleHeartbeat is the Raft tick of a leader without other members.
	idleHeartbeat = time.Minute
	// idleCheck is how often the members are counted. A learner waits that long at most for its first heartbeat.
	idleCheck = 250 * time.Millisecond

	// The database is synced after this time or this many operations. Writes are durable before that, in the
	// log. The limit bounds the buffer that each read after a write copies.
	batchInterval = time.Second
	batchLimit    = 1000
)

// idleAlone slows Raft's clock while this member is the only one and leads, until ctx ends.
func (e *Server) idleAlone(ctx context.Context) {
	server := e.etcd.Server
	heartbeat := time.Duration(e.etcd.Config().TickMs) * time.Millisecond
	found := tickers.In(server, "r", "ticker")
	for current := heartbeat; len(found) == 1 && pause.For(ctx, pause.Aligned(idleCheck)); {
		wanted := heartbeat
		if server.Lead() == uint64(server.MemberID()) && len(server.Cluster().Members()) == 1 {
			wanted = idleHeartbeat
		}
		if wanted != current {
			current = wanted
			found[0].Reset(current)
			e.idle.Store(current == idleHeartbeat)
		}
	}
}
