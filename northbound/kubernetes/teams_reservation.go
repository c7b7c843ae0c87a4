package kubernetes

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/kubernetes/internal/record"
	"kvnet/northbound/kubernetes/internal/reservation"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file connects package reservation with the store, the allocator and the decider.

func newReservations(m *mirror) *reservation.Table {
	return &reservation.Table{
		Save: func(ctx context.Context, name string, value any) error {
			return putNote(ctx, m.store, m.term, name, value)
		},
		Waits: func(uid, network string) bool { return waitsFor(m.objects, uid, network) },
	}
}

// waitsFor is reservation.Table.Waits. An annotation can only give a reservation up.
func waitsFor(all map[*kind]*objects, uid, network string) bool {
	unlisted := false
	for _, k := range annotatedKinds {
		if o := all[k].uid(uid); o != nil {
			claims := o.allocated.Claims()
			return len(claims) == 0 || slices.ContainsFunc(claims, func(c team.Claim) bool { return c.Network == network })
		}
		unlisted = unlisted || !all[k].synced() && !all[k].absent()
	}
	return unlisted
}

// allocationFor keeps an object, which may be nil, from being allocated what others are about to get back.
func (t *teams) allocationFor(o model.Object) store.Allocation {
	return store.Allocation{Avoid: t.isClaimed, Reserved: func(network string, value netip.Prefix) bool {
		return o != nil && t.reservations.Blocks(originOf(o).UID, t.db.Snapshot().Network(network), value)
	}}
}

// isReserved reports whether a value is kept for an object other than o.
func (t *teams) isReserved(o *object, c team.Claim) bool {
	for range t.db.Snapshot().AddressHolders(c.Network, c.Address) {
		return false // its holder is back, and the store decides who may share it
	}
	return t.reservations.Blocks(string(o.UID), t.db.Snapshot().Network(c.Network), c.Prefix())
}

// takeBackReserved gives an object the value that it had when its network was deleted, even outside of today's pools.
func (t *teams) takeBackReserved(ctx context.Context, o *object, old, next model.Object) (returned bool, err error) {
	former, ok := o.allocated.For(next)
	n := t.db.Snapshot().Network(former.Network)
	if !ok || n == nil || team.ClaimOf(old).HasValue() || !t.reservations.Held(string(o.UID), former) {
		return false, nil
	}
	if f, ok := next.(*model.FloatingIP); ok && f.RouterName == "" && slices.ContainsFunc(t.claimants(former), func(other *object) bool {
		return other.kind == teamKinds[team.KindRouter] && t.reservations.Held(string(other.UID), former)
	}) {
		return true, nil // it shared that Router's address, and must not get it first
	}
	how := store.Allocation{Restoring: decide.Usable(n, former.Address) || o.allocated.FromFloatingPool}
	err = t.allocateWith(ctx, old, t.translator().WithGrant(next, former), how)
	return !errors.As(err, new(*store.AllocationError)), err
}

// RouteReserved reports whether a router must not begin to route a prefix, because it may be another's.
func (w *Watcher) RouteReserved(r *model.Router, p netip.Prefix) bool {
	switch a := w.now.Load(); {
	case !r.IsTeams():
		return false
	case a == nil:
		return true
	case a.session == nil:
		return false
	case !a.session.gate.isOpen(), a.session.teams.reservations.BlocksRoute(r, p):
		return true
	}
	// The caller's snapshot may be from before the gate opened.
	return len(record.OtherRouters(w.c.DB.Snapshot().View, r.Name, p)) > 0
}

// RoutesReleased receives when RouteReserved may have become false.
func (w *Watcher) RoutesReleased() <-chan struct{} { return w.routesReleased }

// notify wakes the receiver of a buffered channel, which may be nil.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
