package vmport

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// Propose returns what is to replace one stored port, and the objects that have values which its interface asks for.
// next is nil if it asks for another MAC or address, and does not get it.
func Propose(in source.Input, claims Claims, port *model.Port) (next *model.Port, holders []model.Object) {
	key := port.QualifiedVMName()
	if !isListed(in, key) {
		return port, nil
	}
	p := planner{in: in, claims: claims}
	requests, _ := p.match(scope(in, key))
	i := slices.IndexFunc(requests, func(r *request) bool { return r.old != nil && r.old.MAC == port.MAC })
	if i < 0 {
		return port, nil
	}
	r := requests[i]
	next, _ = r.decide()
	switch {
	case r.refused:
		return nil, r.holders(next)
	case next == nil:
		return port, nil
	}
	return next, r.holders(next)
}

// holders returns the objects that have the addresses and MACs which an interface asks for, and which next lacks. next may be nil.
func (r *request) holders(next *model.Port) (out []model.Object) {
	if next == nil {
		next = &model.Port{}
	}
	db := r.in.DB.View
	addHoldersOf := func(ip netip.Addr) {
		for h := range db.AddressHolders(r.attachment.network, ip) {
			out = append(out, db.HolderObject(h))
		}
	}
	if ip, err := netip.ParseAddr(r.asked.IP); err == nil && ip != next.IP {
		addHoldersOf(ip)
	}
	for _, prefix := range r.asked.Allowed {
		switch {
		case slices.Contains(next.AllowedAddresses, prefix):
		case prefix.IsSingleIP():
			addHoldersOf(prefix.Addr())
		default:
			for other := range db.PortsWithOtherAddresses(r.attachment.network) {
				if slices.ContainsFunc(other.AllowedAddresses, prefix.Overlaps) {
					out = append(out, other)
				}
			}
		}
	}
	for _, mac := range append([]model.MAC{r.MAC}, r.asked.MACs...) {
		if mac.IsZero() || mac == next.MAC || mac == r.old.MAC || slices.Contains(next.AllowedMACs, mac) {
			continue
		}
		if other := db.PortWithMAC(mac); other != nil {
			out = append(out, other)
		}
	}
	return slices.DeleteFunc(out, func(o model.Object) bool { return model.RefOf(o) == model.RefOf(r.old) })
}
