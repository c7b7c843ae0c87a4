package store

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// Change is one write of a Commit. Its object is not modified. A port that waits for an address always gets one.
type Change struct {
	Write
	// Allocate fills in what New lacks, as Store.Allocate does.
	Allocate   bool
	Allocation Allocation
}

// ChangeError says which change of a list was refused.
type ChangeError struct {
	Index int
	Err   error
}

// Error implements error.
func (e *ChangeError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *ChangeError) Unwrap() error { return e.Err }

// Commit stores a list of changes, all or none. Only their result must be free of new duplicates, so their order does not
// matter, and objects can swap values. Nothing is allocated that a change of the list asks for. It returns the stored objects
// in the order of the list, with nil for a deletion. A refusal that concerns one change is a ChangeError.
func (s *Store) Commit(ctx context.Context, changes []Change) (stored []model.Object, revision int64, err error) {
	revision, err = s.op(ctx, OpPut, fmt.Sprintf("write %d objects", len(changes)), func(ctx context.Context) (rev int64, err error) {
		stored, rev, err = s.commitChanges(ctx, changes, nil)
		return rev, err
	})
	return stored, revision, err
}

// CommitUnder is Commit for a leader. If t is not in force, the error is ErrNotLeader. With Change.Allocate, a
// requested address must be in its pool, as for Store.Allocate.
func (s *Store) CommitUnder(ctx context.Context, t Term, changes []Change) (int64, error) {
	doing := fmt.Sprintf("write %d objects under term %d", len(changes), t.Term)
	return s.op(ctx, OpPut, doing, func(ctx context.Context) (int64, error) {
		term, err := encodeValue(t)
		if err != nil {
			return 0, err
		}
		_, revision, err := s.commitChanges(ctx, changes, term)
		return revision, err
	})
}

func (s *Store) commitChanges(ctx context.Context, changes []Change, term []byte) ([]model.Object, int64, error) {
	for attempt := 0; ; attempt++ {
		db := s.db.Snapshot().Fork()
		writes, stored := make([]Write, len(changes)), make([]model.Object, len(changes))
		for i, c := range changes {
			writes[i] = c.Write
			if err := db.Apply(0, []state.Event{c.Event(s.db.Snapshot().Revision() + 1)}); err != nil {
				return nil, 0, err
			}
		}
		requested := slices.Clone(writes)
		for i, c := range changes {
			var err error
			if port, ok := c.New.(*model.Port); ok && port.AwaitsIP() {
				given := *port
				given.IP, err = freeAddress(db.Snapshot().View, port, c.Allocation)
				writes[i].New = &given
			} else if c.Allocate && term == nil {
				writes[i].New, err = complete(db.Snapshot().View, Write{Old: c.New, New: c.New}, c.Allocation)
			} else if c.Allocate {
				writes[i].New, err = complete(db.Snapshot().View, c.Write, c.Allocation)
			}
			if err != nil {
				return nil, 0, &ChangeError{i, err}
			}
			stored[i] = writes[i].New
			if err := db.Apply(0, []state.Event{writes[i].Event(s.db.Snapshot().Revision() + 1)}); err != nil {
				return nil, 0, err
			}
		}
		p, err := s.planWithoutConflicts(ctx, writes, requested)
		if err != nil {
			return nil, 0, err
		}
		if term != nil {
			p.requireValue(leaderKey, string(term), notLeader)
		}
		revision, err := s.commit(ctx, p, clientWrite)
		if _, claimed := errors.AsType[*claimedError](err); !claimed && !errors.Is(err, errTablesBehind) || !s.retry(ctx, err, attempt) {
			return stored, revision, err
		}
	}
}

// Event returns what the write does to the tables if it is stored at a revision.
func (w Write) Event(revision int64) state.Event {
	if w.New == nil {
		return state.Event{Kind: w.Old.Kind(), Key: w.Old.Key()}
	}
	copied := model.New(w.New.Kind())
	reflect.ValueOf(copied).Elem().Set(reflect.ValueOf(w.New).Elem())
	*copied.Revisions() = model.Meta{Created: revision, Modified: revision}
	if w.Old != nil {
		copied.Revisions().Created = w.Old.Revisions().Created
	}
	return state.Event{Kind: copied.Kind(), Key: copied.Key(), Object: copied}
}

// Ref names the object that is written.
func (w Write) Ref() model.Ref {
	if w.New == nil {
		return model.RefOf(w.Old)
	}
	return model.RefOf(w.New)
}
