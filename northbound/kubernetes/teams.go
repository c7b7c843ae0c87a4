package kubernetes

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/firewall"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// teamReconciler writes the translations of the kinds of kvnet.io and of Services.
type teamReconciler struct {
	tracker  *tracker
	writer   *writer
	crds     crds
	client   dynamic.Interface
	log      *slog.Logger
	waiters  *addressWaiters
	reserver *reserver
	// later queues a subject after a time.
	later func(subject, time.Duration)

	mu       sync.Mutex
	outcomes map[team.Ref]*outcome
}

// outcome is the result of the last translation of an object that was written. It is not modified.
type outcome struct {
	uid        types.UID
	generation int64
	problems   []*model.Problem
	warnings   warning.List
	paths      map[string]string
	exposure   team.Exposure
}

// record keeps the outcome of an object, or forgets it for nil. starved is the address that it waits for.
func (t *teamReconciler) record(ref team.Ref, o *outcome, starved awaited) {
	t.waiters.set(teamSubject(ref), starved)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.outcomes, ref)
	if o != nil {
		t.outcomes[ref] = o
	}
}

// outcomeOf returns the outcome of this version of an object, or nil.
func (t *teamReconciler) outcomeOf(o *team.Object) *outcome {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := t.outcomes[o.Ref]; last != nil && last.uid == o.UID && last.generation == o.Generation {
		return last
	}
	return nil
}

// canTranslate reports whether everything has been listed that the translation of a kind reads.
func canTranslate(in source.Input, k team.Kind) bool {
	if k == team.KindFirewallPolicy {
		return in.Listed(source.FirewallPolicies)
	}
	return in.Listed(source.TeamKinds[k]) && in.Known(source.Namespaces, source.TeamKinds[team.KindProviderNetwork], source.TeamKinds[team.KindRouter]) &&
		(k != team.KindService || in.Known(source.Machines, source.Instances)) && (k != team.KindProviderNetwork || in.Known(source.Nodes))
}

func (t *teamReconciler) reconcile(ctx context.Context, x subject) error {
	ref := teamRef(x)
	var result team.Result
	var gone removal
	var withdrawal store.Write
	in := t.tracker.RunLatest(x, func(in source.Input) bool {
		withdrawal = planTeamsWithdrawal(in, x)
		if !canTranslate(in, ref.Kind) {
			return true
		}
		if spec := source.TeamObject(in.Team(ref)); spec != nil {
			result = in.Translator().Translate(spec)
			t.followReserved(in, in.Team(ref), result)
			t.reserver.warnOfReservedRoutes(in, ref, &result)
			stagePolicy(in, result)
			return true
		}
		gone = planRemoval(in, ref)
		return len(gone.deletions) > 0 || gone.waits || ref == defaultEgress
	})
	var err error
	switch o := in.Team(ref); {
	case !canTranslate(in, ref.Kind):
	case source.TeamObject(o) == nil || result.Unclaimed:
		t.record(ref, nil, awaited{})
		err = errors.Join(t.remove(ctx, ref, gone), t.createEgress(ctx, gone.egress))
	default:
		err = t.store(ctx, in, o, result)
	}
	return errors.Join(err, t.writer.withdraw(ctx, withdrawal))
}

// stagePolicy replaces the firewall policy of a translation by the next step toward it.
func stagePolicy(in source.Input, r team.Result) {
	for key, o := range r.Objects {
		if wanted, ok := o.(*model.FirewallPolicy); ok {
			r.Objects[key] = firewall.Toward(in, in.DB.FirewallPolicy(key.ID), wanted)
		}
	}
}

// followReserved reads the holders of a requested address that is reserved, so that the refusal ends when they are back or gone.
// It reads those of no other, because addressWaiters decides whose turn it is.
func (t *teamReconciler) followReserved(in source.Input, o *source.Object, r team.Result) {
	unrecorded := t.writer.ledger.At(t.writer.inputs.Latest())
	for key, next := range r.Objects {
		c := team.ClaimOf(next)
		if c.Address.IsValid() && c != team.ClaimOf(in.DB.Get(key.Kind, key.ID)) && unrecorded.CheckRequest(o, c) != nil {
			_ = slices.Collect(in.DB.AddressHolders(c.Network, c.Address))
			_ = t.writer.ledger.At(in).Claimants(c)
		}
	}
}

// store writes a translation, keeps its outcome for the status, and returns its findings.
func (t *teamReconciler) store(ctx context.Context, in source.Input, o *source.Object, result team.Result) error {
	ref := o.Spec.Ref
	if done, err := t.writer.swap(ctx, in, waitingObjects(in, ref, result)...); done {
		return err
	}
	starved, err := t.apply(ctx, in, o, &result)
	if err != nil {
		return o.Finding(err)
	}
	if !result.Expires.IsZero() {
		t.later(teamSubject(ref), time.Until(result.Expires))
	}
	warnings := result.Warnings.Without(o.Ignored...)
	t.record(ref, &outcome{o.UID, o.Generation, result.Problems, warnings, result.Paths, result.Exposure}, starved)
	var errs []error
	for _, p := range result.Problems {
		if !p.Code.Waits() && o.Err == nil { // those get their events elsewhere
			errs = append(errs, o.Finding(p))
		}
	}
	for _, w := range warnings {
		errs = append(errs, o.Finding(source.Transient(w)))
	}
	return errors.Join(errs...)
}

// waitingObjects returns the stored objects for which a translation asks for values that others have.
func waitingObjects(in source.Input, ref team.Ref, r team.Result) (out []model.Object) {
	for _, key := range ref.Keys() {
		if stored := in.DB.Get(key.Kind, key.ID); stored != nil && len(holdersFor(in.DB.View, r, stored)) > 0 {
			out = append(out, stored)
		}
	}
	return out
}

// apply writes a translation, and adds to its problems what could not be allocated. starved is the
// address that it waits for.
func (t *teamReconciler) apply(ctx context.Context, in source.Input, o *source.Object, r *team.Result) (starved awaited, err error) {
	if r.Keep {
		return starved, nil
	}
	db := in.DB.View
	for _, key := range o.Spec.Keys() {
		// The version that the translation saw: a write fails if there is a later one.
		old, next := db.Get(key.Kind, key.ID), r.Objects[key]
		if err := t.reserver.beforeWrite(ctx, in, old, next); err != nil {
			return starved, err
		}
		if kept, isGranted := t.writer.ledger.At(in).ReservedAddress(o, ""); !isGranted && replacesUnasked(next, kept) {
			if p := team.NotGranted(kept); len(r.Problems) == 0 || *r.Problems[0] != *p {
				r.Problems = slices.Insert(r.Problems, 0, p)
			}
			next = r.Fallbacks[key]
		}
		err := t.writer.allocateAsBefore(ctx, o, old, next)
		if refused := (*store.AllocationError)(nil); errors.As(err, &refused) {
			code := model.CodeAddressUnavailable
			if refused.Exhausted {
				code = model.CodePoolExhausted
			}
			r.Problems = slices.Insert(r.Problems, 0, &model.Problem{Code: code, Message: refused.Reason})
			if starved, err = awaitedBy(db, next, refused), nil; r.Fallbacks[key] != nil {
				err = t.writer.allocate(ctx, old, r.Fallbacks[key])
			}
		}
		if err != nil {
			return starved, err
		}
	}
	return starved, nil
}

// replacesUnasked reports whether an object, which may be nil, would be allocated an address in place of a reserved one,
// although its team has chosen neither another address nor another network.
func replacesUnasked(next model.Object, reserved team.Claim) bool {
	needed := team.ClaimOf(next)
	f, isFloating := next.(*model.FloatingIP)
	return reserved.HasValue() && !needed.HasValue() && (needed.Network == reserved.Network || isFloating && f.RouterName == "")
}
