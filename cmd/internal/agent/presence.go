package agent

import (
	"context"
	"time"

	"kvnet/internal/externalids"
	"kvnet/internal/pause"
	"kvnet/southbound/ovsdb"
)

// relockDelay is short, because after a restart of ovsdb-server the agent looks stopped for that long.
const relockDelay = 250 * time.Millisecond

// showPresence holds a lock of the host's OVSDB until ctx ends. The host report outlives the agent, but the lock
// does not, so any server can see whether the agent runs.
func (a *agent) showPresence(ctx context.Context) {
	db := database{runDir: a.c.OVSRunDir}
	for ctx.Err() == nil {
		// The preflight checks report a database that cannot be reached.
		if session, err := ovsdb.Dial(ctx, db.remote(), ovsdb.Config{}); err == nil {
			a.holdLock(ctx, session)
			session.Close()
		}
		pause.For(ctx, relockDelay)
	}
}

func (a *agent) holdLock(ctx context.Context, session *ovsdb.Session) {
	if _, err := session.Lock(ctx, externalids.PresenceLock); err != nil {
		a.log.Debug("cannot request the agent's lock; retrying", "error", err)
		return
	}
	select {
	case <-ctx.Done():
	case <-session.Done():
	}
}
