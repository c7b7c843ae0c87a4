package api

import (
	"net/netip"

	"kvnet/model"
)

// Route is a static route of a router.
type Route struct {
	// An IPv4 or IPv6 prefix without host bits, outside the router's own networks.
	Destination *string `json:"destination" validate:"required,network" example:"198.51.100.0/24" format:"cidr"`
	// The address, of the same family, of a host in an internal or the external network of the router.
	Nexthop *string `json:"nexthop" validate:"required,host" example:"203.0.113.2" format:"ip"`
	// Routes the destination, which lies behind a VM, to the external network without NAT. The router needs routeExternal, or routeExternal6 for IPv6. ONOS has no such field.
	RouteExternal *bool `json:"routeExternal,omitempty" read:"exact" example:"false" onos:"-"`
} // @name KubevirtRoute

// modelRoutes converts valid routes. It keeps host bits, so that model.Router.Validate refuses them.
func modelRoutes(routes []Route) (out []model.Route) {
	for _, r := range routes {
		destination, _ := netip.ParsePrefix(text(r.Destination))
		routed := r.RouteExternal != nil && *r.RouteExternal
		out = append(out, model.Route{Destination: destination, Nexthop: address(r.Nexthop), RouteExternal: routed})
	}
	return out
}

// RoutesOf returns routes as clients see them.
func RoutesOf(routes []model.Route) (out []Route) {
	for _, r := range routes {
		route := Route{Destination: new(r.Destination.String()), Nexthop: new(r.Nexthop.String())}
		if r.RouteExternal {
			route.RouteExternal = new(true)
		}
		out = append(out, route)
	}
	return out
}
