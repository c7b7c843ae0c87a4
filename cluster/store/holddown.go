package store

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/model"
)

// holdDownsSince is the first rules version whose leaders end stored hold-downs.
const holdDownsSince = 19

// holdDownTime is how long the hold-downs last that are not stored.
const holdDownTime = 3 * time.Second

// storesHoldDowns is false during an upgrade: an older leader would give an identifier away, and a newer one take it back.
func (s *Store) storesHoldDowns() bool {
	return s.c.HoldDowns && (s.c.ServersBefore == nil || len(s.c.ServersBefore(holdDownsSince)) == 0)
}

// holdDown adds the hold-downs of a write to its transaction, so that no later leader can miss them.
func (p *plan) holdDown(w Write) error {
	for _, h := range p.db.HoldDownsFor(w.Old, w.New) {
		key, _ := objectKey(h.Kind(), h.Key())
		if p.objects[key] {
			continue
		}
		p.objects[key] = true
		value, err := encodeObject(h, p.maxValue)
		if err != nil {
			return err
		}
		// It does not count as a put, because a full store must still accept deletions.
		p.ops = append(p.ops, clientv3.OpPut(key, string(value)))
	}
	return nil
}

// EndHoldDowns deletes hold-downs, if t is in force and none has been written again.
func (s *Store) EndHoldDowns(ctx context.Context, t Term, holds []*model.HoldDown) (int64, error) {
	deletions := make([]Decision, len(holds))
	for i, h := range holds {
		deletions[i].Old = h
	}
	return s.Decide(ctx, t, deletions)
}
