package vmport

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/reserved"
	"kvnet/northbound/kubernetes/internal/legacy"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// This file decides which further addresses and MACs a port may use.

// grantedAddresses splits the prefixes that a VM asks for on an interface into those it gets and those it does
// not. old is the interface's stored port in that network, or nil.
func grantedAddresses(in source.Input, vm *source.Object, a attachment, asked []netip.Prefix, old *model.Port) (allowed, refused []netip.Prefix) {
	if vm.Namespace == a.owner || len(asked) == 0 {
		return asked, nil
	}
	definition := legacy.DefinitionOf(in, a.network)
	grant := definition.Terms().Granted
	if definition != nil && definition.Err != nil && old != nil {
		grant = old.AllowedAddresses // a typo in the definition revokes nothing, and grants nothing new
	}
	if team.IsProvider(a.network) {
		if n := in.DB.Network(a.network); n != nil {
			grant = n.GrantedAddresses
		}
	}
	grants := make(map[netip.Prefix]bool, len(grant))
	for _, g := range grant {
		grants[g.Masked()] = true
	}
	for _, p := range asked {
		if within(p, grants) {
			allowed = append(allowed, p)
		} else {
			refused = append(refused, p)
		}
	}
	return allowed, refused
}

// within reports whether a set has a prefix, or one that contains it.
func within(p netip.Prefix, set map[netip.Prefix]bool) bool {
	for bits := p.Bits(); bits >= 0; bits-- {
		if set[netip.PrefixFrom(p.Addr(), bits).Masked()] {
			return true
		}
	}
	return false
}

// availableAllowed returns allowed addresses without the new single ones that are in use in another network
// of the address space or for which kvnet responds, and notes those.
func (r *request) availableAllowed(allowed []netip.Prefix) []netip.Prefix {
	db, stored := r.in.DB.View, map[netip.Prefix]bool{}
	if current := r.current(); current != nil {
		for _, p := range current.AllowedAddresses {
			stored[p] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(allowed), func(p netip.Prefix) bool {
		if !p.IsSingleIP() {
			return false
		}
		others := slices.Collect(db.AddressConflicts(r.holder(p.Addr(), ipam.Allowed)))
		for _, other := range decide.IPv6Holders(db, r.attachment.network, p.Addr()) {
			if other.Network != r.attachment.network && r.holder(p.Addr(), ipam.Allowed).Conflicts(other) {
				others = append(others, other)
			}
		}
		if h, ok := reserved.Holder(db, r.attachment.network, p.Addr()); ok && !stored[p] {
			others = append(others, h)
		}
		for _, other := range others {
			if !r.owns(other) && (!stored[p] || r.lostTo(db, other)) {
				r.warn(diagnosis.RequestRefused, "allowedAddresses: %s is refused: it is %s", p.Addr(), r.describe(db, other))
				return true
			}
		}
		return false
	})
}

// allowedMACsOf returns the MACs that a port may use besides its own, and notes each that the VM asks for and does not get.
func (r *request) allowedMACsOf(next *model.Port, asked []model.MAC) []model.MAC {
	db := r.in.DB.View
	var stored []model.MAC
	if r.old != nil {
		stored = r.old.AllowedMACs
	}
	if err := source.OverLimit("allowedMacs", len(asked), model.MaxAllowedMACs); err != nil {
		r.warn(diagnosis.LimitExceeded, "annotation %s: %v; the port gets no new entry", source.AddressesAnnotation, err)
		asked = intersection(asked, stored)
	}
	return slices.DeleteFunc(slices.Clone(asked), func(mac model.MAC) bool {
		asker := *next
		isStored := slices.Contains(stored, mac)
		if isStored && mac != next.MAC {
			asker.MAC = r.old.MAC // a port that is being replaced passes its MACs on
		}
		why := handlers.WhyNotAllowed(db, &asker, mac)
		if why == "" && (!isStored || r.current() == nil) && r.awaitsOtherVM(mac, db.Network(next.NetworkID)) {
			why = "is in use by another VM"
		}
		if why != "" {
			r.warn(diagnosis.RequestRefused, "allowedMacs: %s is refused: it %s", mac, why)
		}
		return why != "" || !isStored && r.sharesFromNextStart(mac)
	})
}
