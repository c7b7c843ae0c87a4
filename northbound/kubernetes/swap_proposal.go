package kubernetes

import (
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/vmport"
)

// proposal is what the decision of any kind of subject says about one stored object.
type proposal struct {
	// next lacks the values that the object gives up. It is nil only if refused is true.
	next model.Object
	// holders have values that it asks for.
	holders []model.Object
	// refused says that nothing can be stored for its spec before they move.
	refused bool
}

// proposer repeats decisions for a swap. in and claims are the real ones.
type proposer struct {
	in     source.Input
	claims claim.View
}

// propose decides about an object in a state that has it. An object that takes part in no swap is proposed unchanged.
func (p proposer) propose(db state.Snapshot, stored model.Object) proposal {
	in := p.in
	in.DB = db
	switch port, isPort := stored.(*model.Port); {
	case model.OriginOf(stored) == model.Origin{}:
	case isPort:
		next, holders := vmport.Propose(in, swapClaims{p.claims, p.in.DB.View}, port)
		if next == nil {
			return proposal{holders: holders, refused: true}
		}
		return proposal{next: next, holders: holders}
	case source.IsTeams(stored):
		return p.proposeTranslation(in, stored)
	case stored.Kind() != model.KindSecurityGroup: // which holds no value, and which Plan completes
		if next := legacy.Wanted(in, stored); next != nil {
			return proposal{next: next, holders: addressHolders(db.View, stored, next)}
		}
	}
	return proposal{next: stored}
}

func (p proposer) proposeTranslation(in source.Input, stored model.Object) proposal {
	key := team.Key{Kind: stored.Kind(), ID: stored.Key()}
	ref, _ := team.RefOf(key)
	o := in.Team(ref)
	if source.TeamObject(o) == nil || !canTranslate(in, ref.Kind) {
		return proposal{next: stored}
	}
	translator := in.Translator()
	translator.Swapping = true
	r := translator.Translate(o.Spec)
	next := r.Objects[key]
	needed := team.ClaimOf(next)
	reserved, _ := p.claims.ReservedAddress(o, "")
	// Only the object's own reconciliation allocates, and gives back what is reserved.
	if r.Keep || next == nil || needed.Network != "" && !needed.HasValue() || reserved.HasValue() ||
		needed != team.ClaimOf(stored) && !p.mayRequest(o, key.Kind, needed) {
		return proposal{next: stored}
	}
	return proposal{next: next, holders: holdersFor(in.DB.View, r, stored)}
}

// mayRequest reports whether an object may ask for an address, or gives its own up.
func (p proposer) mayRequest(o *source.Object, kind model.Kind, c team.Claim) bool {
	n := p.in.DB.Network(c.Network)
	return c.Network == "" || n != nil && (decide.MayRequest(n, kind, c.Address) || team.SharesAddress(o.Spec)) && p.claims.CheckRequest(o, c) == nil
}

// holdersFor returns the objects that have values which a translation asks for in place of a stored object.
func holdersFor(db state.View, r team.Result, stored model.Object) []model.Object {
	key := team.Key{Kind: stored.Kind(), ID: stored.Key()}
	return slices.Concat(r.Holders[key], addressHolders(db, stored, r.Objects[key]))
}

// addressHolders returns the other objects that have an address which an object gains. next may be nil.
func addressHolders(db state.View, stored, next model.Object) (out []model.Object) {
	for _, gained := range db.AddressesGained(stored, next) {
		if gained.Role.IsRouting() {
			continue
		}
		for h := range db.AddressHolders(gained.Network, gained.Addr) {
			if holder := db.HolderObject(h); !h.Role.IsRouting() && model.RefOf(holder) != model.RefOf(stored) {
				out = append(out, holder)
			}
		}
	}
	return out
}

// swapClaims keeps no MAC for a VM whose port is missing only because it takes part in the swap.
type swapClaims struct {
	claim.View
	stored state.View
}

// OtherHolders implements vmport.Claims.
func (c swapClaims) OtherHolders(o *source.Object, value team.Claim) []*source.Object {
	if c.stored.Port(value.MAC) != nil {
		return nil
	}
	return c.View.OtherHolders(o, value)
}
