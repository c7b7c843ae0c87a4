package vmport

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/team"
)

// Teams share the wire of a ProviderNetwork, so each address that it grants belongs to one namespace there.

// exclusiveOnWire returns those granted prefixes of which nobody else has a part, and notes the others.
func (r *request) exclusiveOnWire(granted []netip.Prefix) []netip.Prefix {
	if len(granted) == 0 || !team.IsProvider(r.attachment.network) {
		return granted
	}
	n := r.in.DB.Network(r.attachment.network)
	wire := r.in.DB.AddressSpace(n, func(*model.Network) bool { return true })
	current := r.current()
	ofAll := r.allowedToOthers(wire, nil)
	ofOlder := r.allowedToOthers(wire, current) // two requests may have been written at once
	return slices.DeleteFunc(slices.Clone(granted), func(p netip.Prefix) bool {
		isStored := current != nil && slices.Contains(current.AllowedAddresses, p)
		var why string
		switch {
		case ofOlder.OverlapsPrefix(p), !isStored && ofAll.OverlapsPrefix(p):
			why = "is in use by a VM in another namespace or network"
		case !isStored && !r.restoring && r.claims.IsPrefixReserved(r.vm, p, n):
			why = "is reserved for the object that had it before the network was edited or deleted"
		case p.IsSingleIP():
			why = r.whyNotFree(n, wire, p)
		case slices.ContainsFunc(wire, func(id string) bool { return assignsFrom(r.in.DB.Network(id), p) }):
			why = "overlaps a subnet or routed prefix of the wire, of whose addresses a VM can list only single ones"
		}
		if why != "" {
			r.warn(diagnosis.RequestRefused, "allowedAddresses: %s is refused: it %s", p, why)
		}
		return why != ""
	})
}

// allowedToOthers returns the allowed addresses of other namespaces and networks. Unless before is nil, only older ports count.
func (r *request) allowedToOthers(wire []string, before *model.Port) *netipx.IPSet {
	var all netipx.IPSetBuilder
	for _, network := range wire {
		for p := range r.in.DB.PortsWithOtherAddresses(network) {
			isPartner := p == r.old || network == r.attachment.network && p.Origin.Namespace == r.vm.Namespace
			if isPartner || before != nil && !model.Older(p, before) {
				continue
			}
			for _, a := range p.AllowedAddresses {
				if a.IsSingleIP() || team.IsProvider(network) && p.Origin != (model.Origin{}) { // only a grant reserves a wider prefix
					all.AddPrefix(a.Masked())
				}
			}
		}
	}
	set, _ := all.IPSet() // stored prefixes are valid
	return set
}

// whyNotFree says what else a single address is, or returns "".
func (r *request) whyNotFree(n *model.Network, wire []string, p netip.Prefix) string {
	db := r.in.DB.View
	ip := p.Addr()
	for _, h := range slices.AppendSeq(decide.IPv6Holders(db, n.ID, ip), db.AddressHolders(n.ID, ip)) {
		// A grant of the whole subnet does not mean its gateway.
		isMeant := h.Role == ipam.Gateway && slices.Contains(n.GrantedAddresses, p)
		if h.Role != ipam.Allowed && !isMeant && !r.owns(h) {
			return "is " + r.describe(db, h)
		}
	}
	for _, id := range wire {
		other := db.Network(id)
		if other.Prefix().Contains(ip) && !ipam.Hosts(other.Prefix()).Contains(ip) {
			return "is not a host address of " + other.Prefix().String()
		}
		if slices.ContainsFunc(other.RoutedPrefixes, p.Overlaps) && !n.Prefix().Contains(ip) && !n.CIDR6.Contains(ip) {
			return "is reserved for routed networks"
		}
		if other.CIDR6.Contains(ip) && decide.InPool(other, model.EmbeddedIPv4(ip)) {
			return "belongs to an IPv4 address of the pool"
		}
	}
	return ""
}

// assignsFrom reports whether a part of a prefix may go to a port or router of a network. The allocator avoids only single allowed addresses.
func assignsFrom(n *model.Network, p netip.Prefix) bool {
	floating := netipx.IPRangeFrom(n.FloatingPool.Start, n.FloatingPool.End).Prefixes()
	return slices.ContainsFunc(slices.Concat([]netip.Prefix{n.Prefix(), n.CIDR6, model.LinkLocal}, n.RoutedPrefixes, floating), p.Overlaps)
}
