package kubernetes

import (
	"context"
	"errors"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file gives the teams' objects back the values that they have had.

// allocateAsBefore is allocate, with the object's former value if that is available.
func (w *writer) allocateAsBefore(ctx context.Context, o *source.Object, old, next model.Object) error {
	in := w.inputs.Latest()
	claims := w.ledger.At(in)
	if returned, err := w.takeBackReserved(ctx, in, o, old, next); returned {
		return err // the write queues the object again, and then its request is read
	}
	needed := team.ClaimOf(next)
	if needed != team.ClaimOf(old) {
		if err := claims.CheckRequest(o, needed); err != nil {
			return err
		}
	}
	if needed.Network == "" || needed.HasValue() || needed.Network == team.ClaimOf(old).Network {
		return w.allocate(ctx, old, next)
	}
	former, claimant := claims.FormerValue(o, next)
	if claimant == nil {
		return w.allocate(ctx, old, next)
	}
	refusal := claim.ErrOutranked
	if !claims.IsOutranked(claimant, former) {
		refusal = w.allocate(ctx, old, team.WithClaim(next, former))
		if !errors.As(refusal, new(*store.AllocationError)) {
			return refusal
		}
	}
	err := w.allocate(ctx, old, next)
	if err == nil {
		w.reportLost(o, former.String(), refusal)
	}
	return err
}

// takeBackReserved gives an object the address whose grant has returned, even outside of today's pools.
func (w *writer) takeBackReserved(ctx context.Context, in source.Input, o *source.Object, old, next model.Object) (returned bool, err error) {
	claims := w.ledger.At(in)
	former, isGranted := claims.ReservedAddress(o, "")
	if !isGranted || former.Network != team.ClaimOf(next).Network || team.ClaimOf(old).HasValue() {
		return false, nil
	}
	if f, ok := next.(*model.FloatingIP); ok && f.RouterName == "" && slices.ContainsFunc(claims.Claimants(former), func(other *source.Object) bool {
		return other.Kind == source.TeamKinds[team.KindRouter] && claims.HasReserved(other, former)
	}) {
		return true, nil // it shared that Router's address, and must not get it first
	}
	how := store.Allocation{Restoring: decide.Usable(in.DB.Network(former.Network), former.Address)}
	err = w.allocateWith(ctx, old, in.Translator().WithGrant(next, former), how)
	return !errors.As(err, new(*store.AllocationError)), err
}
