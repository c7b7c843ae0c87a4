package leader

import (
	"context"
	"errors"
	"reflect"
	"time"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

// write stores decisions and waits until the snapshot has them, so that nothing is decided twice.
func (d *Decider) write(ctx context.Context, ds []store.Decision) error {
	rev, err := d.c.Store.Decide(ctx, d.c.Term, d.withHoldDowns(ds))
	if err != nil {
		if ctx.Err() == nil && !errors.Is(err, store.ErrConflict) && !errors.Is(err, store.ErrNotLeader) {
			d.c.Logger.Error("cannot write object status; retrying", "decisions", len(ds), "error", err)
		}
		return err
	}
	d.tell(ds)
	wait, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := d.c.DB.WaitRevision(wait, rev); err != nil && ctx.Err() == nil {
		d.c.Logger.Warn("the state lags behind the store", "revision", rev, "error", err)
	}
	return nil
}

// withHoldDowns puts hold-downs before each decision that takes a conntrack zone or a routed prefix from its holder.
// The leader must end them.
func (d *Decider) withHoldDowns(decisions []store.Decision) []store.Decision {
	db := d.c.DB.Snapshot()
	out := make([]store.Decision, 0, len(decisions))
	for _, x := range decisions {
		for _, h := range db.HoldDownsFor(x.Old, x.New) {
			out = append(out, store.Decision{Old: db.Get(model.KindHoldDown, h.Key()), New: h})
		}
		out = append(out, x)
	}
	return out
}

// update stores the statuses that change returns, and returns them. It may run beside Run.
func update[T model.Object](ctx context.Context, d *Decider, change func(state.Snapshot) []T) ([]T, error) {
	for {
		snap := d.c.DB.Snapshot()
		changed := change(snap)
		if len(changed) == 0 {
			return nil, nil
		}
		ds := make([]store.Decision, len(changed))
		for i, next := range changed {
			ds[i] = store.Decision{Old: snap.Get(next.Kind(), next.Key()), New: next}
		}
		rev, err := d.c.Store.Decide(ctx, d.c.Term, ds)
		if err == nil {
			d.tell(ds)
			return changed, d.c.DB.WaitRevision(ctx, rev)
		}
		if !errors.Is(err, store.ErrConflict) {
			return nil, err
		}
		// Somebody has written one of them meanwhile: try again when the snapshot shows it.
		if err := d.c.DB.Wait(ctx, func(s state.Snapshot) bool { return s.Revision() > snap.Revision() }); err != nil {
			return nil, err
		}
	}
}

// same reports whether two statuses, which may be nil, are equal but for their revisions.
func same(a, b model.Object) bool {
	if a == b || a == nil || b == nil {
		return a == b
	}
	body := func(o model.Object) any {
		v := reflect.New(reflect.TypeOf(o).Elem()).Elem()
		v.Set(reflect.ValueOf(o).Elem())
		v.FieldByName("Meta").SetZero()
		return v.Interface()
	}
	return reflect.DeepEqual(body(a), body(b))
}
