//go:build kvnet_together

package etcd

import (
	"context"
	"time"

	"kvnet/internal/pause"
)

// HoldLeadership keeps etcd's leader on this member until ctx ends.
func (e *Server) HoldLeadership(ctx context.Context) {
	server := e.etcd.Server
	for pause.For(ctx, 100*time.Millisecond) {
		if lead, own := server.Lead(), uint64(server.MemberID()); lead != 0 && lead != own {
			ctx, cancel := context.WithTimeout(ctx, 2*e.c.Election)
			_ = server.MoveLeader(ctx, lead, own) // tried again
			cancel()
		}
	}
}
