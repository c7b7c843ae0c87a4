package rest

import (
	"context"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

// stagingStore collects the writes of handlers for one commit. It shows them in private tables, but allocates
// nothing and looks for no conflict.
type stagingStore struct {
	Store
	db      *state.DB
	changes []store.Change
}

func (s *stagingStore) keys() (keys []string) {
	for _, c := range s.changes {
		keys = append(keys, c.Ref().Key)
	}
	return keys
}

func (s *stagingStore) stage(c store.Change) (int64, error) {
	revision := s.db.Snapshot().Revision() + 1
	event := c.Event(revision)
	if c.Old == nil && s.db.Snapshot().Get(event.Kind, event.Key) != nil {
		return 0, store.ErrExists
	}
	if slices.ContainsFunc(s.changes, func(other store.Change) bool { return other.Ref() == c.Ref() }) {
		return 0, badRequest("%s is written twice in one transaction", c.Ref())
	}
	s.changes = append(s.changes, c)
	return revision, s.db.Apply(revision, []state.Event{event})
}

func (s *stagingStore) Get(_ context.Context, kind model.Kind, key string) (model.Object, error) {
	if o := s.db.Snapshot().Get(kind, key); o != nil {
		return o, nil
	}
	return nil, store.ErrNotFound
}

func (s *stagingStore) Create(_ context.Context, o model.Object) (int64, error) {
	return s.stage(store.Change{Write: store.Write{New: o}})
}

func (s *stagingStore) Update(ctx context.Context, kind model.Kind, key string, f func(model.Object) (model.Object, error)) (int64, error) {
	old, err := s.Get(ctx, kind, key)
	if err != nil {
		return 0, err
	}
	next, err := f(old) // no handler modifies old
	if err != nil {
		return 0, err
	}
	return s.stage(store.Change{Write: store.Write{Old: old, New: next}})
}

func (s *stagingStore) Delete(ctx context.Context, kind model.Kind, key string) (int64, error) {
	old, err := s.Get(ctx, kind, key)
	if err != nil {
		return 0, err
	}
	return s.stage(store.Change{Write: store.Write{Old: old}})
}

func (s *stagingStore) Put(_ context.Context, writes []store.Write) (revision int64, err error) {
	for _, w := range writes {
		if revision, err = s.stage(store.Change{Write: w}); err != nil {
			return 0, err
		}
	}
	return revision, nil
}

func (s *stagingStore) PutAllocating(_ context.Context, w store.Write) (model.Object, int64, error) {
	revision, err := s.stage(store.Change{Write: w, Allocate: true})
	return w.New, revision, err
}
