// Package legacy decides what is stored for Nodes and ONOS-style objects. Its functions are pure.
//
// Their names are global, so several objects can define one stored object. The one that already does keeps it, and
// otherwise the oldest gets it. What has another origin is left alone.
package legacy

import (
	"errors"
	"fmt"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

// MayDelete says why the objects of a kind that are gone must be kept in the store, or returns nil.
type MayDelete func(*source.Kind) error

// KindOf returns the kind of the objects that define stored objects of a kind, or nil.
func KindOf(stored model.Kind) *source.Kind {
	for _, k := range source.Kinds {
		if k.Makes == stored && stored != model.KindPort {
			return k
		}
	}
	return nil
}

// Wanted returns what Plan would store in place of an object if its addresses were free, or nil.
func Wanted(in source.Input, stored model.Object) model.Object {
	keep := func(*source.Kind) error { return source.ErrUnsynced }
	next, _ := wantedOf(in, keep, KindOf(stored.Kind()), stored.Key(), stored, func(state.View, model.Object, model.Object) error { return nil })
	return next
}

// Plan returns what is stored under a key and what must be, and the findings. The write holds in spite of those.
func Plan(in source.Input, ref model.Ref, mayDelete MayDelete) (w store.Write, findings error) {
	w.Old = in.DB.Get(ref.Kind, ref.Key)
	w.New, findings = wantedOf(in, mayDelete, KindOf(ref.Kind), ref.Key, w.Old, checkAddresses)
	var more error
	switch next := w.New.(type) {
	case *model.SecurityGroup:
		w.New, more = completeGroup(in, mayDelete, next)
	case *model.Network:
		if o := DefinitionOf(in, ref.Key); o != nil && source.Same(w.Old, next) {
			if err := NetworkConflicts(in, ref.Key); err != nil {
				more = o.Finding(err)
			}
		}
	case nil:
		if ref.Kind == model.KindRouter {
			_ = in.DB.FloatingIPsByRouter(ref.Key) // the store refuses the deletion until these are gone, so it depends on them
		}
	}
	return w, errors.Join(findings, more)
}

// wantedOf is what the objects of a kind want to be stored in the place of old, which is nil if
// there is nothing under the key yet; nil: nothing. Beside an error it is what may be stored all
// the same.
func wantedOf(in source.Input, mayDelete MayDelete, k *source.Kind, key string, old model.Object, check addressCheck) (model.Object, error) {
	if !in.Listed(k) {
		return old, nil
	}
	if old != nil && model.OriginOf(old).Kind != k.Name {
		why := source.ErrByREST
		if origin := model.OriginOf(old); origin != (model.Origin{}) {
			why = fmt.Errorf("%s %q is in use by %s %s", k.Makes, key, origin.Kind, origin.Path())
		}
		var errs []error
		for _, o := range in.By(k, source.ByKey, key) {
			errs = append(errs, o.Finding(why))
		}
		return old, errors.Join(errs...)
	}
	winner, valid, errs := chooseOwner(in, k, key, old)
	switch {
	case valid:
		next := winner.Wanted.Apply(old)
		winner.Adopt(next)
		if r, ok := next.(*model.Router); ok {
			if err := decide.RouteFaults(in.DB.View, r, nil).Err(); err != nil {
				next, errs = old, append(errs, winner.Finding(fmt.Errorf("spec: %w", err)))
			}
		}
		if n, ok := next.(*model.Node); ok {
			stored, _ := old.(*model.Node)
			if err := errors.Join(checkRunVMs(in, stored, n), checkMoveToIPv6(in, winner, stored, n)); err != nil {
				return old, errors.Join(append(errs, err)...)
			}
		}
		if err := check(in.DB.View, old, next); err != nil {
			next, errs = old, append(errs, winner.Finding(fmt.Errorf("spec: %w", err)))
		}
		return next, errors.Join(errs...)
	case winner != nil || old == nil || errors.Is(errors.Join(errs...), source.ErrUnsynced):
		return old, errors.Join(errs...) // what it was stays
	}
	if k == source.Nodes {
		if err := keepForVMs(in, key); err != nil {
			return old, err
		}
	}
	if err := mayDelete(k); err != nil {
		return old, errors.Join(append(errs, fmt.Errorf("is kept: %w", err))...)
	}
	return nil, errors.Join(errs...)
}

type addressCheck func(db state.View, old, next model.Object) error

// checkAddresses refuses a new address of an ONOS-style object that has a rival.
func checkAddresses(db state.View, old, next model.Object) error {
	own := func(h ipam.Holder) bool {
		return old != nil && h.Key == old.Key() && db.HolderObject(h).Kind() == old.Kind()
	}
	for _, h := range db.AddressesGained(old, next) {
		if rival, ok := decide.AddressRival(db, h, own); ok && !h.Role.IsRouting() {
			return fmt.Errorf("address %s of network %s is in use: it is %s", h.Addr, h.Network, rival.Describe(h.Network))
		}
	}
	return nil
}
