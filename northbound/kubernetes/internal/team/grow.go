package team

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/warning"
)

// ExhaustionWarning says if an object is a network whose pool has no free address, and which field makes room.
func ExhaustionWarning(db state.View, o *Object) (out warning.List) {
	if o.Kind != KindNetwork && o.Kind != KindProviderNetwork {
		return nil
	}
	if n := stored[*model.Network](db, o.ID()); n != nil && !n.Plain && !n.ExternalIPv4 && UsageOf(db, n).Free == 0 {
		out.Add(diagnosis.PoolExhausted, "no address of %s to %s is free: delete what is unused, or widen %s", n.IPPool.Start, n.IPPool.End, diagnosis.FieldToWiden(n))
	}
	return out
}

// checkNotNarrowed refuses a prefix that is narrower than that of the stored version, which may be nil.
// The CRD accepts one while the status lags behind a growth.
func checkNotNarrowed(o *Object, n, old *model.Network) error {
	if old == nil || old.Origin.UID != string(o.UID) || n.Prefix() == old.Prefix() || !ipam.Covers(old.Prefix(), n.Prefix()) {
		return nil
	}
	return fmt.Errorf("cidr %s must contain %s, which is in effect", n.Prefix(), old.Prefix())
}

// growUnlessOverlapping returns the prefix for a Network, whose stored version may be nil. It keeps its narrower one while the
// wider one overlaps another network of its Router, which would have to detach one of them, or takes addresses from a peer.
func (t Translator) growUnlessOverlapping(r *Result, o *Object, wanted netip.Prefix, old *model.Network) netip.Prefix {
	if old == nil || old.Origin.UID != string(o.UID) || wanted == old.Prefix() || !ipam.Covers(wanted, old.Prefix()) {
		return wanted
	}
	router := t.routerOf(o.Namespace, old.ID, "")
	if router == nil {
		return wanted
	}
	var others []netip.Prefix
	for _, id := range append(slices.Clone(router.Internal), externalOf(router)) {
		if n := t.DB.Network(id); n != nil && id != old.ID {
			others = append(others, n.Prefix())
		}
	}
	for _, p := range router.Peerings {
		others = append(others, p.CIDRs...)
	}
	for _, other := range others {
		if other.Overlaps(wanted) && !other.Overlaps(old.Prefix()) {
			r.fail(model.CodeConflict, "cidr %s overlaps %s, which Router %s routes: the Network keeps %s until that ends", wanted, other, router.Name, old.Prefix())
			return old.Prefix()
		}
	}
	return wanted
}
