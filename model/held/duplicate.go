package held

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// Duplicate is a holding, and one of another object that excludes it.
type Duplicate struct {
	Holding
	Rival Holding
	// Port is the first port that both have, if the value is one of ports.
	Port int32
}

// NewDuplicates iterates over the duplicates that a holding has after a write, and that its object did not have before.
// had is what the object held then.
func NewDuplicates(before, after state.View, had []Holding, h Holding) iter.Seq[Duplicate] {
	return func(yield func(Duplicate) bool) {
		for rival := range rivals(after, h) {
			port := max(h.first, rival.first)
			old := formerPorts(before, had, h, rival.Holder)
			for _, ports := range old {
				if ports[0] <= port {
					port = max(port, ports[1]+1)
				}
			}
			if port <= min(h.last, rival.last) && !yield(Duplicate{h, rival, port}) {
				return
			}
		}
	}
}

// formerPorts returns the ranges in which an object had the value of h as a duplicate of another object's, ascending.
// A value without ports counts as port 0.
func formerPorts(before state.View, had []Holding, h Holding, other model.Ref) (ranges [][2]int32) {
	for _, theirs := range By(before, before.Get(other.Kind, other.Key)) {
		for _, ours := range had {
			if sameValue(ours, h) && ours.vm == h.vm && (h.Kind != Attachment || ours.Network == h.Network) && excludes(before, ours, theirs) {
				ranges = append(ranges, [2]int32{max(ours.first, theirs.first), min(ours.last, theirs.last)})
			}
		}
	}
	slices.SortFunc(ranges, func(a, b [2]int32) int { return cmp.Compare(a[0], b[0]) })
	return ranges
}

func rivals(db state.View, h Holding) iter.Seq[Holding] {
	return func(yield func(Holding) bool) {
		for _, o := range candidates(db, h) {
			for _, other := range By(db, o) {
				if excludes(db, h, other) && !yield(other) {
					return
				}
			}
		}
	}
}

// sameValue compares all but the networks, of which several may be on one wire.
func sameValue(a, b Holding) bool {
	a.Network = b.Network
	return a.Value == b.Value
}

// excludes reports whether another holding keeps an object from gaining h.
func excludes(db state.View, h, other Holding) bool {
	if h.Holder == other.Holder || !sameValue(h, other) || h.group != "" && h.group == other.group {
		return false
	}
	switch h.Kind {
	case Address:
		return (h.Network == other.Network || onOneWire(db, h, other)) && addressesConflict(db, h, other)
	case VIPPorts, ForwardedPorts:
		return h.Network == other.Network && max(h.first, other.first) <= min(h.last, other.last)
	case MAC:
		return macsConflict(db, h, other)
	case Segment:
		return true
	case VLAN:
		return h.ID != 0 && onOneWire(db, h, other)
	case Attachment:
		return h.Network == other.Network
	case Target:
		return targetsConflict(db, h, other)
	case Prefix: // only the allocator keeps prefixes apart, because private networks may have any
	}
	return false
}

func onOneWire(db state.View, a, b Holding) bool {
	if a.Network == ipam.Underlay || b.Network == ipam.Underlay {
		return a.wire.physical || b.wire.physical
	}
	return db.ShareWire(db.Network(a.Network), db.Network(b.Network))
}

// asHolder treats an answered gateway address like the other address for which a router responds.
func (h Holding) asHolder() ipam.Holder {
	holder := ipam.Holder{Network: h.Network, Addr: h.Addr, Role: h.Role, Key: h.Holder.Key}
	if h.Answered {
		holder.Role = ipam.SNAT
	}
	return holder
}

func addressesConflict(db state.View, a, b Holding) bool {
	if b.Answered {
		a, b = b, a
	}
	switch {
	case !a.Answered || b.Role == ipam.Node:
	case a.Network == b.Network && b.Role.IsRouting(): // it is the gateway that they mean
		return false
	case a.Network != b.Network && (!a.wire.explicit || !b.wire.explicit) && !hasNodes(db): // the wires may turn out to differ
		return false
	}
	return a.asHolder().Conflicts(b.asHolder())
}

func hasNodes(db state.View) bool {
	for range db.Nodes() {
		return true
	}
	return false
}

func macsConflict(db state.View, h, other Holding) bool {
	switch {
	case h.Derived:
		return false
	case h.Role == ipam.Allowed && other.Role == ipam.Allowed:
		return h.Network == other.Network || onOneWire(db, h, other)
	case h.Role == ipam.SNAT && other.Role != ipam.Allowed: // the younger router gets a substitute, and takes nothing
		return h.created < db.Get(other.Holder.Kind, other.Holder.Key).Revisions().Created
	}
	return true
}

// targetsConflict reports whether two floating IPs lead to one VM. A VIP may have several.
func targetsConflict(db state.View, h, other Holding) bool {
	return h.vm != "" && other.vm != "" && len(balancersBehind(db, h.Router, h.Addr)) == 0 &&
		(h.vm == other.vm || db.PortOfFloatingIP(db.FloatingIP(other.Holder.Key)) != nil)
}

// candidates returns, from the indexes, at least the objects that have a rival of h.
func candidates(db state.View, h Holding) (out []model.Object) {
	switch h.Kind {
	case Address:
		out = holders(db, slices.Collect(db.AddressConflicts(h.asHolder())), decide.IPv6Holders(db, h.Network, h.Addr))
		if n := db.Network(h.Network); n != nil {
			isGateway := func(n *model.Network) bool { return n.GatewayIP == h.Addr || n.Gateway6() == h.Addr }
			for _, id := range db.AddressSpace(n, isGateway) {
				if id != n.ID || isGateway(n) {
					out = appendAll(out, db.RoutersByInternal(id))
				}
			}
		}
	case VIPPorts:
		out = holders(db, slices.Collect(db.AddressHolders(h.Network, h.Addr)), decide.IPv6Holders(db, h.Network, h.Addr))
	case ForwardedPorts:
		for f := range db.FloatingIPsByAddress(h.Addr) {
			out = append(out, balancersBehind(db, h.Router, f.FixedIP)...)
		}
	case MAC:
		out = macCandidates(db, h)
	case Segment:
		out = appendAll(db.ObjectsByVNI(h.ID), db.NetworksBySegment(h.ID))
	case VLAN:
		out = appendAll(out, db.NetworksByVLAN(uint16(h.ID)))
	case Attachment:
		out = appendAll(out, db.RoutersByInternal(h.Network))
	case Target:
		out = appendAll(out, db.FloatingIPsByTarget(h.Router, h.Addr))
	case Prefix:
	}
	return out
}

func holders(db state.View, lists ...[]ipam.Holder) (out []model.Object) {
	for _, h := range slices.Concat(lists...) {
		out = append(out, db.HolderObject(h))
	}
	return out
}

// macCandidates visits neither all routers with one MAC for a new one, nor all tenants that allow one, as with VRRP.
func macCandidates(db state.View, h Holding) (out []model.Object) {
	if h.Derived {
		return nil
	}
	if h.Role != ipam.Allowed {
		out = appendAll(out, db.PortsAllowingMACAnywhere(h.MAC))
	} else if first := db.FirstToAllowMAC(h.Network, h.MAC); first != nil {
		out = appendAll(out, db.PortsAllowingMAC(h.Network, h.MAC))
		if n := db.Network(h.Network); n != nil {
			for _, id := range db.AddressSpace(n, func(*model.Network) bool { return true })[1:] {
				out = appendAll(out, db.PortsAllowingMAC(id, h.MAC))
			}
		}
	}
	if h.Role == ipam.SNAT && db.Router(h.Holder.Key) == nil {
		return out
	}
	if h.Role == ipam.SNAT {
		out = appendAll(out, db.RoutersByMAC(h.MAC))
	}
	if p := db.Port(h.MAC); p != nil {
		out = append(out, p)
	}
	return append(out, db.HolderOfMAC(h.MAC))
}

// balancersBehind returns the load balancers with a VIP in a router's networks.
func balancersBehind(db state.View, router string, vip netip.Addr) (out []model.Object) {
	for _, network := range internalOf(db.Router(router)) {
		for h := range db.AddressHolders(network, vip) {
			if h.Role == ipam.VIP && h.Network == network {
				out = append(out, db.HolderObject(h))
			}
		}
	}
	return out
}
