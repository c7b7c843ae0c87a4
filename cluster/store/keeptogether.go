//go:build kvnet_together

package store

import (
	"context"

	"kvnet/cluster/etcd"
)

// KeepAway does the opposite of what it is for: it has etcd's leader come to this
// server. So it can be measured what the death of both leaders at once costs.
func (s *Store) KeepAway(ctx context.Context, _ func(name string) bool) {
	member, ok := s.engine.(*etcd.Server)
	if !ok {
		return
	}
	ctx, cancel := s.during(ctx)
	defer cancel()
	member.HoldLeadership(ctx)
}
