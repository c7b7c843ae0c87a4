package store

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/cluster/etcd"
	"kvnet/model"
	"kvnet/model/state"
)

// Sandbox returns a private copy of the store in memory, and its tables. Writes to the copy run the same
// code as real ones, so they allocate the same values and get the same errors. The copy can only read and
// write objects, and is not closed.
func (s *Store) Sandbox(ctx context.Context) (*Store, *state.DB, error) {
	db := state.New()
	sandbox := &Store{
		c: s.c, log: slog.New(slog.DiscardHandler), db: db, engine: &sandboxEngine{engine: s.engine},
		life: s.life, unreadable: map[string]unreadable{},
	}
	sandbox.c.Observer = nil
	_, err := s.op(ctx, OpRead, "copy the store", func(ctx context.Context) (int64, error) {
		latest, err := s.revision(ctx)
		if err != nil {
			return 0, err
		}
		if err := s.db.WaitRevision(ctx, latest); err != nil {
			return 0, etcd.Classify(err)
		}
		snapshot := s.db.Snapshot()
		keys := newMemoryKV(snapshot.Revision(), func(revision int64, events []*clientv3.Event) error {
			return db.Apply(revision, sandbox.read(events))
		})
		sandbox.client = &clientv3.Client{KV: clientv3.NewKVFromKVClient(keys, nil)}
		if err := s.eachKey(ctx, snapshot.Revision(), keys.add); err != nil {
			return 0, err
		}
		var objects []model.Object
		for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
			objects = slices.AppendSeq(objects, snapshot.Objects(kind))
		}
		return snapshot.Revision(), db.Replace(snapshot.Revision(), objects)
	})
	if err != nil {
		return nil, nil, err
	}
	return sandbox, db, nil
}

// eachKey calls f for every key that the store had at a revision.
func (s *Store) eachKey(ctx context.Context, revision int64, f func(*mvccpb.KeyValue)) error {
	for from, limit := prefix, s.c.tuning.listLimit; ; {
		page, err := s.client.Get(ctx, from, clientv3.WithRange(prefixEnd(prefix)), clientv3.WithLimit(limit), clientv3.WithRev(revision))
		if err != nil {
			return fmt.Errorf("list the keys from %q on: %w", from, etcd.Classify(err))
		}
		for _, kv := range page.Kvs {
			f(kv)
		}
		if !page.More {
			return nil
		}
		from, limit = string(page.Kvs[len(page.Kvs)-1].Key)+"\x00", nextPageSize(page.Kvs, s.c.tuning.listLimit)
	}
}

// sandboxEngine admits a write if the real engine has room for it and for the sandbox's earlier ones.
type sandboxEngine struct {
	engine
	written int
}

func (e *sandboxEngine) Admit(size int, reserved bool) error {
	if size == 0 { // a deletion needs no room
		return e.engine.Admit(0, reserved)
	}
	if err := e.engine.Admit(e.written+size, reserved); err != nil {
		return err
	}
	e.written += size
	return nil
}
