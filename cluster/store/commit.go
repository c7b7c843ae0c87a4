package store

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// Change is one write of a Commit. Its object is not modified. A port that waits for an address always gets one.
type Change struct {
	Write
	// Allocate fills in what New lacks, as Store.Allocate does.
	Allocate   bool
	Allocation Allocation

	// unchecked says that the change may take what another object uses.
	unchecked bool
	// unchanged says that New equals Old, which must only still be the stored version.
	unchanged bool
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
	changes = slices.Clone(changes)
	for i, c := range changes {
		if c.Old != nil && c.New != nil && !c.allocates() {
			value, err := encodeVersion(versionOf(c.Old), c.Old)
			changes[i].unchanged = err == nil && encodesAs(c.New, value)
		}
	}
	revision, err = s.op(ctx, OpPut, fmt.Sprintf("write %d objects", len(changes)), func(ctx context.Context) (rev int64, err error) {
		stored, rev, err = s.write(ctx, nil, changes...)
		return rev, err
	})
	return stored, revision, err
}

// CommitUnder is Commit for a leader. If t is not in force, the error is ErrNotLeader. With Change.Allocate, a
// requested address must be in its pool, as for Store.Allocate.
func (s *Store) CommitUnder(ctx context.Context, t Term, changes []Change) (int64, error) {
	doing := fmt.Sprintf("write %d objects under term %d", len(changes), t.Term)
	return s.op(ctx, OpPut, doing, func(ctx context.Context) (int64, error) {
		_, revision, err := s.write(ctx, &t, changes...)
		return revision, err
	})
}

// write is the path of every write of a wanted object. t is nil for a client.
func (s *Store) write(ctx context.Context, t *Term, changes ...Change) ([]model.Object, int64, error) {
	if len(changes) == 0 {
		revision, err := s.revision(ctx)
		return nil, revision, err
	}
	if slices.ContainsFunc(changes, func(c Change) bool { return c.Old == nil && c.New == nil }) {
		return nil, 0, errEmptyWrite
	}
	changes = s.awaitHeldDownValues(ctx, t, slices.Clone(changes))
	for attempt, caughtUp := 0, false; ; attempt++ {
		p := s.newPlan()
		stored, err := s.planChanges(ctx, p, t, slices.Clone(changes))
		if dependsOnTables(err) && !caughtUp { // a holder may have just given its value up
			if err := s.catchUp(ctx); err != nil {
				return nil, 0, err
			}
			if caughtUp = true; s.db.Snapshot().Revision() > p.db.Revision() {
				continue
			}
		}
		if err != nil {
			return nil, 0, existsFirst(p.db, changes, err)
		}
		revision, err := s.commit(ctx, p, clientWrite)
		if err == nil {
			return stored, revision, nil
		}
		behind, ok := errors.AsType[*behindError](err)
		if !ok {
			return nil, 0, err
		}
		if !s.awaitTables(ctx, p.db.Revision(), behind.revision) || !backOff(ctx, attempt) {
			return nil, 0, fmt.Errorf("%w; retried until the deadline", err)
		}
	}
}

// awaitHeldDownValues gives the hold-downs against the changes time to end, and returns the changes to go on with.
func (s *Store) awaitHeldDownValues(ctx context.Context, t *Term, changes []Change) []Change {
	if deadline, ok := ctx.Deadline(); ok && len(changes) > 1 { // their waits must leave time for the transaction
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	for i, c := range changes {
		if t == nil && !c.Allocate {
			if claimants := s.newClaimants(c.Write); len(claimants) > 0 {
				s.awaitHoldDowns(ctx, claimants...)
			}
		}
		if c.allocates() {
			changes[i].Allocation = s.awaitChoice(ctx, c.Allocation, func(db state.View, a Allocation) (model.Object, error) {
				c.Allocation = a
				return c.completed(db, t, func(w Write) (model.Object, error) { return complete(db, w, a) })
			})
		}
	}
	return changes
}

// dependsOnTables reports whether later tables may give another result than err.
func dependsOnTables(err error) bool {
	return err != nil && (errors.As(err, new(*TakenError)) || errors.As(err, new(*AllocationError)) ||
		errors.As(err, new(*NoAddressError)) || errors.Is(err, ErrInUse))
}

// existsFirst replaces a refusal if an object exists already. It may itself have the last address of its pool.
func existsFirst(db state.Snapshot, changes []Change, err error) error {
	for i, c := range changes {
		if dependsOnTables(err) && c.Old == nil && db.Get(c.New.Kind(), c.New.Key()) != nil {
			return &ChangeError{i, existsError{}}
		}
	}
	return err
}

// foreignRevisionWait bounds the wait for a revision that the watch may never show, because other programs share an external etcd.
const foreignRevisionWait = 100 * time.Millisecond

// awaitTables waits until the tables have left the revision seen, and if possible reached the latest. It returns false if ctx has ended.
func (s *Store) awaitTables(ctx context.Context, seen, latest int64) bool {
	brief, cancel := context.WithTimeout(ctx, foreignRevisionWait)
	defer cancel()
	return s.db.WaitRevision(brief, latest) == nil || s.db.WaitRevision(ctx, seen+1) == nil
}

// planChanges completes the changes in place, adds them to a plan, and returns the objects to store.
func (s *Store) planChanges(ctx context.Context, p *plan, t *Term, changes []Change) ([]model.Object, error) {
	if err := s.allocateAll(ctx, p.db, t, changes); err != nil {
		return nil, err
	}
	if t != nil {
		mine, err := encodeValue(*t)
		if err != nil {
			return nil, err
		}
		p.requireValue(leaderKey, string(mine), notLeader)
	}
	writes, stored := writesOf(changes), make([]model.Object, len(changes))
	for i, c := range changes {
		first := len(p.conditions)
		if err := s.planWrite(p, c, writes); err != nil {
			return nil, &ChangeError{i, err}
		}
		for j := range p.conditions[first:] {
			p.conditions[first+j].change = &i
		}
		stored[i] = c.New
	}
	if err := p.admitFirewallPolicies(writes); err != nil {
		return nil, err
	}
	if err := p.refs(writes); err != nil {
		return nil, err
	}
	if err := p.claimGains(changes); err != nil {
		return nil, err
	}
	return stored, p.check(s.c.tuning.maxOps)
}

func writesOf(changes []Change) []Write {
	writes := make([]Write, len(changes))
	for i, c := range changes {
		writes[i] = c.Write
	}
	return writes
}

// allocateAll fills in what the changes lack. In a list, each sees the values that all ask for, and those that the earlier ones got.
func (s *Store) allocateAll(ctx context.Context, db state.Snapshot, t *Term, changes []Change) (err error) {
	view := db.View
	var result *state.DB
	if len(changes) > 1 && slices.ContainsFunc(changes, Change.allocates) {
		if result, err = resultOf(db, writesOf(changes)); err != nil {
			return err
		}
	}
	for i, c := range changes {
		if !c.allocates() {
			continue
		}
		if result != nil {
			view = result.Snapshot().View
		}
		c.Allocation = s.avoidingUnreadable(ctx, c.Allocation)
		changes[i].New, err = c.completed(view, t, func(w Write) (model.Object, error) { return s.completeProbed(ctx, view, w, c.Allocation) })
		if err == nil && result != nil {
			err = result.Apply(db.Revision()+1, []state.Event{changes[i].Event(db.Revision() + 1)})
		}
		if err != nil {
			return &ChangeError{i, err}
		}
	}
	return nil
}

func (c Change) allocates() bool {
	port, ok := c.New.(*model.Port)
	return ok && port.AwaitsIP() || c.Allocate && c.New != nil
}

// completed returns a copy of c.New with what it lacks. complete serves all kinds but ports.
func (c Change) completed(db state.View, t *Term, complete func(Write) (model.Object, error)) (model.Object, error) {
	if port, ok := c.New.(*model.Port); ok && port.AwaitsIP() {
		given := *port
		var err error
		given.IP, err = freeAddress(db, port, c.Allocation)
		return &given, err
	}
	if t == nil { // what a client asks for need not be in a pool
		return complete(Write{Old: c.New, New: c.New})
	}
	return complete(c.Write)
}

// resultOf returns private tables in which writes have taken effect.
func resultOf(db state.Snapshot, writes []Write) (*state.DB, error) {
	events := make([]state.Event, len(writes))
	for i, w := range writes {
		events[i] = w.Event(db.Revision() + 1)
	}
	result := db.Fork()
	return result, result.Apply(db.Revision()+1, events)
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
