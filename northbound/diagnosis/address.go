package diagnosis

import (
	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// addressConflicts warns of each address of an object that an older object holds in its address space.
func addressConflicts(db state.Snapshot, o model.Object) (out lint.Findings) {
	if o.Kind() == model.KindNode { // the other holder has the finding
		return nil
	}
	_, chosen := chosenIPv6(o)
	for _, h := range db.AddressesOf(o) {
		if h.Addr == chosen {
			continue // see ipv6Conflict
		}
		field := state.AddressField(h)
		other, holder := oldestRival(db, o, h)
		subject := "{" + field + "}"
		if h.Role == ipam.Allowed { // an item of a list
			subject += ":"
		}
		add := func(format string, args ...any) {
			found := lint.Found(subject+" %s is in use by "+format, append([]any{h.Addr}, args...)...)
			out = append(out, found.CausedBy(model.RefOf(o), field)...)
		}
		switch {
		case holder == nil:
		case other.Role == ipam.Node:
			add("node %s: change it, unless the network is separate from the nodes' own", model.Shown(holder.Key()))
		case other.Network != h.Network:
			add("the older %s in %s, which shares the physical network: "+
				"both may answer for it; change the address, or set {physicalNetwork} if the networks are separate",
				lint.Name(o, holder), nameOfNetwork(db, o, other.Network))
		case h.Role == ipam.Port && other.Role == ipam.Port:
			add("the older %s: this port cannot use the address", lint.Name(o, holder))
		default:
			add("the older %s: both may answer for it; change the address", lint.Name(o, holder))
		}
		if len(out) > lint.MaxShown {
			break
		}
	}
	return out
}

// oldestRival returns the oldest object that is older than o and conflicts with one of its addresses, or nil.
func oldestRival(db state.Snapshot, o model.Object, h ipam.Holder) (rival ipam.Holder, oldest model.Object) {
	limit := o
	if o.Revisions().Created == 0 { // see withAge
		limit = db.Get(o.Kind(), o.Key())
	}
	for other := range db.AddressConflicts(h) {
		if other.Role == ipam.Node { // whatever its age
			return other, db.HolderObject(other)
		}
		if holder := db.HolderObject(other); !hasOwnWarning(h, other) && (limit == nil || model.Older(holder, limit)) {
			rival, oldest, limit = other, holder, holder
		}
	}
	return rival, oldest
}

// hasOwnWarning reports whether the rules settle a conflict otherwise than by age alone. The warning of the
// object's kind then says how.
func hasOwnWarning(h, other ipam.Holder) bool {
	external := func(r ipam.Role) bool { return r == ipam.SNAT || r == ipam.Floating || r.IsRouting() }
	switch {
	case h.Network != other.Network:
		return false
	case h.Role == ipam.Port:
		return other.Role == ipam.VIP
	case h.Role == ipam.VIP:
		return other.Role == ipam.VIP || other.Role == ipam.Gateway
	}
	return external(h.Role) && external(other.Role)
}
