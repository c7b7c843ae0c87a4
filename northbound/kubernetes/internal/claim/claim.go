// Package claim decides who may get back a free MAC, address or prefix.
//
// An object's team.AllocatedAnnotation is a request like one in a spec, except that a refusal leads to another value.
// Anybody can write it, so what the leader has seen itself counts for more.
package claim

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/reservation"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// ErrOutranked is why an object does not get a value for which View.IsOutranked is true.
var ErrOutranked = errors.New("it belongs to another object")

// Ledger is what a leader remembers of earlier holders. It is safe for concurrent use.
// Reads of it are not recorded, so whatever it refuses must be retried.
type Ledger struct {
	Reservations *reservation.Table
	history      history
	inputs       *source.Inputs
}

// NewLedger returns an empty Ledger. save and added are as in reservation.Config.
func NewLedger(inputs *source.Inputs, save func(ctx context.Context, name string, value any) error, added func(network string)) *Ledger {
	wanted := func(v reservation.Value) bool { return isWanted(inputs.Latest(), v) }
	return &Ledger{
		Reservations: reservation.NewTable(reservation.Config{Save: save, Wanted: wanted, Added: added}),
		history:      history{held: map[objectPath]heldClaims{}},
		inputs:       inputs,
	}
}

// Observe remembers the values that are stored for an object.
func (l *Ledger) Observe(in source.Input, o *source.Object) {
	stored, _ := withStored(in, o, team.Allocated{})
	record, _ := Record(in, o)
	l.history.update(in.DB.View, o, stored, record)
}

// Forget is for an object that is gone.
func (l *Ledger) Forget(k *source.Kind, path string) { l.history.forget(k, path) }

// View judges claims against one input.
type View struct {
	in     source.Input
	ledger *Ledger
}

// At returns the view for an input.
func (l *Ledger) At(in source.Input) View { return View{in, l} }

// claimRank decides between objects whose annotations name the same free value. Among equals the first one gets it.
type claimRank int

const (
	fromOtherNamespace claimRank = iota
	fromAnnotation
	seenHeld
)

func (v View) rank(o *source.Object, c team.Claim) claimRank {
	switch {
	case v.ledger.history.hasHeld(o, c), v.ledger.Reservations.Held(string(o.UID), c):
		return seenHeld
	case o.Allocated.Namespace == o.Namespace:
		return fromAnnotation
	}
	return fromOtherNamespace
}

// Claimants returns the objects whose annotations name a value, and that may use its network.
func (v View) Claimants(c team.Claim) (out []*source.Object) {
	key := c.String()
	for _, k := range source.AnnotatedKinds {
		out = append(out, v.in.By(k, source.ByClaim, key)...)
	}
	return slices.DeleteFunc(out, func(o *source.Object) bool { return !v.in.Translator().MayClaim(o.Namespace, c) })
}

// IsOutranked reports whether an object must leave a value to another one.
func (v View) IsOutranked(o *source.Object, c team.Claim) bool {
	if v.isReserved(o, c) {
		return true
	}
	own := v.rank(o, c)
	return slices.ContainsFunc(v.Claimants(c), func(other *source.Object) bool {
		// VMs record the prefix of their Network, and Services share addresses.
		together := other.Namespace == o.Namespace && (c.CIDR6.IsValid() && other.VM != nil || team.SharesAddress(other.Spec) || team.SharesAddress(o.Spec))
		return !together && v.rank(other, c) > own
	})
}

// CheckRequest refuses an address that another object held until its network was edited or deleted. Otherwise a request
// that has been waiting for it would race with the holder when the network returns.
func (v View) CheckRequest(o *source.Object, c team.Claim) error {
	reserved := &store.AllocationError{Network: c.Network, Reason: c.String() + " is reserved for the object that had it before the network was edited or deleted"}
	if v.isReserved(o, c) {
		return reserved
	}
	ref, ok := team.RefOf(team.Key{Kind: model.KindNetwork, ID: c.Network})
	if !ok || !c.Address.IsValid() || v.rank(o, c) == seenHeld {
		return nil
	}
	network := v.in.Team(ref)
	if network != nil && v.in.Now.Sub(network.CreationTimestamp.Time) > reservation.Period {
		return nil
	}
	for _, other := range v.Claimants(c) {
		if heldIn, ok := v.ledger.history.lookup(other, c); ok && (network == nil || heldIn != network.UID) {
			return reserved
		}
	}
	return nil
}

// IsClaimed is store.Allocation.Avoid: a new object must not take what another one is about to get back.
func (v View) IsClaimed(network string, value netip.Prefix) bool {
	if value.IsSingleIP() {
		address := team.Claim{Network: network, Address: value.Addr()}
		return len(v.Claimants(address))+len(v.podsWith(address)) > 0
	}
	return len(v.Claimants(team.Claim{Network: network, CIDR6: value})) > 0
}

// FormerValue returns what an object has had from the pool of next, and the object whose annotation says so, or nil.
func (v View) FormerValue(o *source.Object, next model.Object) (team.Claim, *source.Object) {
	if c, ok := o.Allocated.For(next); ok {
		return c, o
	}
	if next.Kind() != model.KindNetwork {
		return team.Claim{}, nil
	}
	for _, vm := range v.in.VMsBy(source.ByDefinition, o.Path()) {
		for _, i := range vm.Allocated.Interfaces {
			if c, ok := (team.Allocated{External: i.Prefix}).For(next); ok && i.Network == next.Key() && vm.Namespace == o.Namespace {
				return c, vm
			}
		}
	}
	return team.Claim{}, nil
}

// isReserved reports whether a value is kept for an object other than o.
func (v View) isReserved(o *source.Object, c team.Claim) bool {
	for range v.in.DB.AddressHolders(c.Network, c.Address) {
		return false // its holder is back, and the store decides who may share it
	}
	return v.ledger.Reservations.Blocks(string(o.UID), v.in.DB.Network(c.Network), c.Prefix()) || v.IsKeptForPod(o.Namespace, c)
}

// HasReserved reports whether an object had a value when its grant ended.
func (v View) HasReserved(o *source.Object, c team.Claim) bool {
	return v.ledger.Reservations.Held(string(o.UID), c)
}

// IsMACReserved reports whether another VM had a MAC when its grant ended. allowedIn is as for Table.BlocksMAC.
func (v View) IsMACReserved(vm *source.Object, mac model.MAC, allowedIn *model.Network) bool {
	return v.ledger.Reservations.BlocksMAC(string(vm.UID), mac, allowedIn) || v.IsKeptForPod(vm.Namespace, team.Claim{MAC: mac})
}

// IsPrefixReserved is IsMACReserved for any part of a prefix.
func (v View) IsPrefixReserved(vm *source.Object, prefix netip.Prefix, in *model.Network) bool {
	return v.ledger.Reservations.BlocksAnyOf(string(vm.UID), in, prefix)
}

// IsRouteReserved is Table.BlocksRoute, but reads the holders through the view's input, which may record that.
func (v View) IsRouteReserved(r *model.Router, p netip.Prefix) bool {
	return slices.ContainsFunc(v.ledger.Reservations.OtherRoutes(r, p), func(value reservation.Value) bool { return isWanted(v.in, value) })
}

// OtherHolders returns the objects that this leader has seen with a value and that still claim it, unless o has had it too.
func (v View) OtherHolders(o *source.Object, c team.Claim) []*source.Object {
	if v.ledger.history.hasHeld(o, c) {
		return nil
	}
	return slices.DeleteFunc(v.Claimants(c), func(other *source.Object) bool { return !v.ledger.history.hasHeld(other, c) })
}
