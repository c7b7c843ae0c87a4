package handlers

import (
	"fmt"
	"net/netip"

	"kvnet/model"
	"kvnet/model/state"
)

// FloatingIPRoute returns the route that the upstream router needs for a floating IP outside the external network's
// prefix, or says why it must not get one. Both are zero for a floating IP that needs none.
//
// No aggregate can replace these routes: only the gateway of a floating IP's own router accepts its packets.
func FloatingIPRoute(db state.View, f *model.FloatingIP) (route model.Route, why string) {
	r := db.Router(f.RouterName)
	if r == nil || r.External == nil {
		return route, ""
	}
	n := db.Network(r.External.NetworkID)
	if n == nil || n.IsNodeEgress() || !f.FloatingIP.Is4() || n.Prefix().Contains(f.FloatingIP) {
		return route, ""
	}
	// As with routedPrefixes, an administrator's object needs a grant only where the network has one.
	needsGrant := n.HasFloatingPool() || f.Origin.Namespace != ""
	switch {
	case needsGrant && !n.FloatingPool.Contains(f.FloatingIP):
		return route, fmt.Sprintf("%s is outside the cidr and the floatingPool of network %s", f.FloatingIP, model.Shown(n.ID))
	case !r.UsesExternalAddress() || !r.SNATIP().IsValid():
		return route, fmt.Sprintf("the next hop is the external address of router %s, which responds only with enableSnat or routeExternal", model.Shown(r.Name))
	case CheckSNATAddress(db, r) != nil:
		return route, fmt.Sprintf("an older object has the external address of router %s, which is the next hop", model.Shown(r.Name))
	case !FloatingIPStands(db, f):
		return route, "it forwards to no VM or load balancer"
	case CheckFloatingAddress(db, f) != nil:
		return route, "another object has its address"
	}
	return model.Route{Destination: netip.PrefixFrom(f.FloatingIP, f.FloatingIP.BitLen()), Nexthop: r.SNATIP()}, ""
}
