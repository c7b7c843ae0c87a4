package server

import (
	"context"
	"time"

	"kvnet/handlers"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// reconnectGrace covers the longest backoff between two attempts to connect, which is 8 s for both OpenFlow and OVSDB.
const reconnectGrace = 10 * time.Second

// awaitReconnects gives hosts time to come back after the leader was started or paused, so that none is blamed for that.
// After a pause it waits the whole time, because the state may still show connections that have ended meanwhile.
func (s *server) awaitReconnects(ctx context.Context) {
	for s.leading.Load() != nil {
		running := s.node.RunningFor()
		neverPaused := running > 0 && s.node.Paused() == 0
		if running >= reconnectGrace || neverPaused && s.hostsAreBack(s.db.Snapshot()) || !pause.For(ctx, 100*time.Millisecond) {
			return
		}
	}
}

// hostsAreBack reports whether all nodes respond that have ever come up.
func (s *server) hostsAreBack(db state.Snapshot) bool {
	for d, bridge := range handlers.Bridges(db.View) {
		nodeState := db.NodeState(bridge.Node)
		if nodeState == model.NodeInit {
			continue
		}
		host := db.Host(bridge.Node)
		if nodeState != model.NodeComplete || !decide.Responds(db, d) || s.c.ManageBridges && (host == nil || !host.Managed) {
			return false
		}
	}
	return true
}
