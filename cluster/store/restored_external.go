package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvnet/model/state"
)

// MarkRestored records that an external etcd was put back to an earlier state, as Restore does for the embedded one.
// The next leader then changes no rule before Kubernetes has corrected the objects, and has an epoch that the switches accept.
func MarkRestored(ctx context.Context, c Config) (err error) {
	c.HoldDowns, c.mustExist = true, true
	s, err := Open(ctx, c, state.New())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	_, err = s.op(ctx, OpTerm, "mark the store as restored", func(ctx context.Context) (int64, error) {
		m, modified, err := s.readMeta(ctx)
		if err != nil {
			return 0, err
		}
		p := s.newPlan()
		if err := p.note(FreshnessNote, Freshness{Restored: true}); err != nil {
			return 0, err
		}
		if err := s.putEpoch(ctx, p, m, modified, nextEpoch(m.Epoch, time.Now()), true); err != nil {
			return 0, fmt.Errorf("raise the epoch: %w", err)
		}
		return s.commit(ctx, p, leaderWrite)
	})
	return err
}
