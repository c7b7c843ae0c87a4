package store

import (
	"context"
	"fmt"
	"log/slog"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"kvnet/model/state"
)

// Sandbox returns a private view of the store as it is now, and its tables. Writes to it stay in memory, over
// the real data, so its cost does not depend on the size of the store. They run the same code as real ones, so they
// allocate the same values and get the same errors. A sandbox can only read and write objects, and is not closed.
// It fails once its revision has been compacted, which takes some minutes.
func (s *Store) Sandbox(ctx context.Context) (*Store, *state.DB, error) {
	_, err := s.op(ctx, OpRead, "copy the store", func(ctx context.Context) (int64, error) {
		err := s.catchUp(ctx)
		return s.db.Snapshot().Revision(), err
	})
	if err != nil {
		return nil, nil, err
	}
	snapshot := s.db.Snapshot()
	db := snapshot.Fork()
	sandbox := &Store{
		c: s.c, log: slog.New(slog.DiscardHandler), db: db, engine: &sandboxEngine{engine: s.engine},
		life: s.life, unreadable: map[string]unreadable{},
	}
	sandbox.c.Observer, sandbox.c.AddressHolder = nil, nil
	base := func(ctx context.Context, key, end []byte) ([]*mvccpb.KeyValue, error) {
		opts := append(s.engine.ReadOptions(false), clientv3.WithRev(snapshot.Revision()))
		if len(end) > 0 { // to an embedded etcd, an empty end means all further keys
			opts = append(opts, clientv3.WithRange(string(end)))
		}
		response, err := s.client.Get(ctx, string(key), opts...)
		if err != nil {
			return nil, fmt.Errorf("%w: read revision %d: %w", ErrUnavailable, snapshot.Revision(), err)
		}
		return response.Kvs, nil
	}
	keys := newMemoryKV(snapshot.Revision(), base, func(revision int64, events []*clientv3.Event) error {
		return db.Apply(revision, sandbox.read(events))
	})
	sandbox.client = &clientv3.Client{KV: clientv3.NewKVFromKVClient(keys, nil)}
	return sandbox, db, nil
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
