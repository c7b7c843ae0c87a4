package server

import (
	"context"
	"fmt"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/rest"
)

// lateStore is the store for REST, which answers before the store is open.
type lateStore struct{ s *server }

func (l lateStore) now() (*store.Store, error) {
	if st := l.s.node.Store(); st != nil {
		return st, nil
	}
	return nil, fmt.Errorf("%w: %w: %s", store.ErrUnavailable, rest.ErrNotOpen, l.s.node.NotReady())
}

func (l lateStore) Create(ctx context.Context, obj model.Object) (int64, error) {
	st, err := l.now()
	if err != nil {
		return 0, err
	}
	return st.Create(ctx, obj)
}

func (l lateStore) Update(ctx context.Context, kind model.Kind, key string, f func(model.Object) (model.Object, error)) (int64, error) {
	st, err := l.now()
	if err != nil {
		return 0, err
	}
	return st.Update(ctx, kind, key, f)
}

func (l lateStore) Delete(ctx context.Context, kind model.Kind, key string) (int64, error) {
	st, err := l.now()
	if err != nil {
		return 0, err
	}
	return st.Delete(ctx, kind, key)
}

func (l lateStore) Put(ctx context.Context, changes []store.Write) (int64, error) {
	st, err := l.now()
	if err != nil {
		return 0, err
	}
	return st.Put(ctx, changes)
}

func (l lateStore) Get(ctx context.Context, kind model.Kind, key string) (model.Object, error) {
	st, err := l.now()
	if err != nil {
		return nil, err
	}
	return st.Get(ctx, kind, key)
}

func (l lateStore) Unreadable() []store.Unreadable {
	st, err := l.now()
	if err != nil {
		return nil
	}
	return st.Unreadable()
}

func (l lateStore) Ping(ctx context.Context) error {
	st, err := l.now()
	if err != nil {
		return err
	}
	return st.Ping(ctx)
}

func (l lateStore) Linearizable(ctx context.Context) (int64, error) {
	st, err := l.now()
	if err != nil {
		return 0, err
	}
	return st.Linearizable(ctx)
}

func (l lateStore) PutAllocating(ctx context.Context, w store.Write) (model.Object, int64, error) {
	st, err := l.now()
	if err != nil {
		return nil, 0, err
	}
	return st.PutAllocating(ctx, w)
}

func (l lateStore) Commit(ctx context.Context, changes []store.Change) ([]model.Object, int64, error) {
	st, err := l.now()
	if err != nil {
		return nil, 0, err
	}
	return st.Commit(ctx, changes)
}

func (l lateStore) Sandbox(ctx context.Context) (*store.Store, *state.DB, error) {
	st, err := l.now()
	if err != nil {
		return nil, nil, err
	}
	return st.Sandbox(ctx)
}
