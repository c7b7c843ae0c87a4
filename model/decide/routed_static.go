package decide

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/model/state"
)

// The destination of a static route with RouteExternal is routed like an internal network, if a VM is its next hop.
// It may contain other prefixes of its router. Those are listed too, so that they stay routed without it.

// leadsToVM reports whether a route of the view's family takes effect through an internal network.
func leadsToVM(db state.View, r *model.Router, route model.Route) bool {
	hop := netip.PrefixFrom(route.Nexthop, route.Nexthop.BitLen())
	return db.Family().Has(route.Nexthop) && networkAround(db, r, hop) != nil && networkAround(db, r, route.Destination) == nil
}

// staticPrefixes returns the destinations that a router asks to route.
func staticPrefixes(db state.View, r *model.Router) (out []netip.Prefix) {
	for _, route := range r.Routes {
		if r.RouteExternal && route.RouteExternal && leadsToVM(db, r, route) {
			out = append(out, route.Destination)
		}
	}
	return out
}

// claimStatic is claimIn for static routes.
func (c *PrefixClaims) claimStatic(db state.View, r *model.Router) (routed []netip.Prefix) {
	held := RoutedPrefixes(db, r)
	for _, p := range staticPrefixes(db, r) {
		other := c.holder(r, p).router
		if slices.Contains(held, p) && (other == nil || model.Older(r, other)) || other == nil && !c.heldDown(r, p) && whyNotStatic(db, r, p) == "" && !c.isReserved(r, p) {
			routed = append(routed, p)
			c.add(r, p)
		}
	}
	return routed
}

// whyNotStatic is WhyNotRoutable for a destination that is not routed yet.
func whyNotStatic(db state.View, r *model.Router, p netip.Prefix) string {
	if p.Bits() == 0 {
		return "it is a default route"
	}
	if why := WhyNotRoutable(db, r, p); why != "" || !r.IsTeams() || p.Addr().Is4() {
		return why
	}
	for n := range db.NetworksNear(p) {
		if n.CIDR6From != "" && n.Origin.Namespace != r.Origin.Namespace && n.CIDR6.Overlaps(p) {
			return "it overlaps a prefix that is allocated to a Network of another namespace"
		}
	}
	return ""
}

// unroutedStatic names the routes that ask in vain to be routed, and those that lack a way out which the router's networks have.
func unroutedStatic(db state.View, r *model.Router) (out fieldtext.List) {
	claims := NewPrefixClaims(db)
	routed := claims.claimStatic(db, r)
	for i, route := range r.Routes {
		to, why := route.Destination, ""
		switch {
		case !db.Family().Has(to.Addr()), slices.ContainsFunc(routed, func(p netip.Prefix) bool { return ipam.Covers(p, to) }):
		case !route.RouteExternal:
			if r.RouteExternal && !r.EnableSNAT && externalNetwork(db, r) != nil && to.Bits() > 0 && leadsToVM(db, r, route) {
				why = "the route lacks routeExternal"
			}
		case !r.RouteExternal:
			why = "the router lacks " + db.Family().Field("routeExternal")
		case !leadsToVM(db, r, route):
			why = "it is not behind an internal network"
		default:
			why = cmp.Or(whyNotStatic(db, r, to), claims.whyTaken(r, to))
		}
		if why == "" {
			continue
		}
		result := "is not routed"
		if !r.EnableSNAT && leadsToVM(db, r, route) {
			result += ", and does not reach the external network"
		}
		out.Add("{routes[%d]}: %s %s: %s", i, to, result, why)
	}
	if more := len(out) - maxRouteWarnings; more > 0 {
		out = append(out[:maxRouteWarnings], fieldtext.New("%d more routes are not routed", more))
	}
	return out
}
