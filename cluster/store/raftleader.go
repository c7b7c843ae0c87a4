package store

import (
	"context"
	"fmt"

	"kvnet/cluster/etcd"
)

// Health is the state of the embedded member, as known locally.
type Health = etcd.Health

// Health returns the present health. ok is false for an external store.
func (s *Store) Health() (h Health, ok bool) {
	h, ok = s.engine.Health()
	h.Quorum = h.Quorum && s.life.Err() == nil
	return h, ok
}

// MoveLeader transfers etcd's leadership from this server to the member whose name sorts
// last among those that are fit and in sync. The first is likely to lead kvnet next, and
// the two leaders should be on different servers. moved is false if etcd's leader isn't
// here, or if fewer than two others are in sync.
func (s *Store) MoveLeader(ctx context.Context, fit func(name string) bool) (moved bool, err error) {
	to, err := s.engine.Successor(fit)
	if err != nil || to == 0 {
		return false, err
	}
	_, err = s.op(ctx, OpMember, fmt.Sprintf("move etcd's leader to member %x", to), func(ctx context.Context) (int64, error) {
		// raft gives up after an election timeout.
		ctx, cancel := context.WithTimeout(ctx, 2*s.c.Election)
		defer cancel()
		_, err := s.client.MoveLeader(ctx, to)
		return 0, etcd.Classify(err)
	})
	return err == nil, err
}

// Succeed campaigns for etcd's leadership without waiting for the election timeout if
// the member named dead holds it. turn is how many members campaign before this one.
func (s *Store) Succeed(ctx context.Context, dead string, turn int) error {
	return s.engine.Succeed(ctx, dead, turn)
}
