package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// Store is where the wanted objects are written. *store.Store implements it.
type Store interface {
	PutUnder(ctx context.Context, t store.Term, changes []store.Write, a store.Allocation) (int64, error)
	Allocate(ctx context.Context, t store.Term, w store.Write, a store.Allocation) (int64, error)
	CommitUnder(ctx context.Context, t store.Term, changes []store.Change) (int64, error)
	Decide(ctx context.Context, t store.Term, d []store.Decision) (int64, error)
	Notes(ctx context.Context) (map[string]json.RawMessage, error)
	PutNote(ctx context.Context, t store.Term, name string, value any) error
}

// crds answers questions about the definitions of kinds. source.CRDs implements it.
type crds interface {
	Defined(context.Context, *source.Kind) error
	HasStatus(context.Context, *source.Kind) bool
}

// writer writes to the store under the leader's term. Each write waits until the snapshots have it, so that nothing is
// written twice.
type writer struct {
	store  Store
	term   store.Term
	inputs *source.Inputs
	ledger *claim.Ledger
	events *kubeevent.Writer
}

// replace stores next in the place of old, if they differ. Either may be nil.
func (w *writer) replace(ctx context.Context, old, next model.Object) error {
	if source.Same(old, next) {
		return nil
	}
	return w.put(ctx, store.Write{Old: old, New: next})
}

// put writes one transaction. A port that lacks an address gets one.
func (w *writer) put(ctx context.Context, writes ...store.Write) error {
	revision, err := w.store.PutUnder(ctx, w.term, writes, w.allocationFor(writes[len(writes)-1].New))
	if refused, ok := errors.AsType[*store.NoAddressError](err); ok {
		return refused // a team reads it, so it goes without the store's context
	}
	if taken, ok := errors.AsType[*store.TakenError](err); ok {
		return source.Transient(taken) // the holder may be newer than the decision, and the next one avoids it
	}
	if err != nil {
		return err
	}
	return w.inputs.DB.WaitRevision(ctx, revision)
}

// isTaken reports whether the store has refused a write because another object uses one of its values.
func isTaken(err error) bool { return errors.As(err, new(*store.TakenError)) }

// allocate is replace for an object that may lack what the store allocates.
func (w *writer) allocate(ctx context.Context, old, next model.Object) error {
	return w.allocateWith(ctx, old, next, w.allocationFor(next))
}

func (w *writer) allocateWith(ctx context.Context, old, next model.Object, how store.Allocation) error {
	if next == nil || source.Same(old, next) {
		return w.replace(ctx, old, next)
	}
	how.Granted = func(namespace string) bool { return w.inputs.Latest().Translator().MayUsePoolOf(next, namespace) }
	ctx = store.WithWarnings(ctx, func(text string) { w.warnOfAllocation(next, text) })
	revision, err := w.store.Allocate(ctx, w.term, store.Write{Old: old, New: next}, how)
	if taken, ok := errors.AsType[*store.TakenError](err); ok {
		if !taken.Use.Addr.IsValid() {
			return source.Transient(taken) // as in put
		}
		return &store.AllocationError{Network: taken.Network, Reason: taken.Error()}
	}
	if err != nil {
		return err
	}
	return w.inputs.DB.WaitRevision(ctx, revision)
}

// allocationFor keeps an object, which may be nil, from being allocated what others are about to get back.
func (w *writer) allocationFor(o model.Object) store.Allocation {
	return store.Allocation{
		Avoid: func(network string, value netip.Prefix) bool {
			return w.ledger.At(w.inputs.Latest()).IsClaimed(network, value)
		},
		Reserved: func(network string, value netip.Prefix) bool {
			if o == nil {
				return false
			}
			in := w.inputs.Latest()
			origin := model.OriginOf(o)
			return w.ledger.Reservations.Blocks(origin.UID, in.DB.Network(network), value) ||
				value.IsSingleIP() && w.ledger.At(in).IsKeptForPod(origin.Namespace, team.Claim{Network: network, Address: value.Addr()})
		},
	}
}

// warnOfAllocation writes an event for the object that a stored one comes from.
func (w *writer) warnOfAllocation(stored model.Object, text string) {
	ref, ok := team.RefOf(team.Key{Kind: stored.Kind(), ID: stored.Key()})
	if !ok {
		return
	}
	if o := w.inputs.Latest().Team(ref); o != nil {
		w.events.Add(eventAbout(o, string(model.CodeConflict), text))
	}
}

func (w *writer) putNote(ctx context.Context, name string, value any) error {
	return w.store.PutNote(ctx, w.term, name, value)
}

const reasonValueChanged = "AllocationChanged"

// reportLost writes the event about a former value that an object does not get.
func (w *writer) reportLost(o *source.Object, value string, why error) {
	if refused, ok := errors.AsType[*store.AllocationError](why); ok {
		why = refused // without the store's context
	}
	w.events.Add(eventAbout(o, reasonValueChanged, fmt.Sprintf("its former %s cannot be kept: %v", value, why)))
}
