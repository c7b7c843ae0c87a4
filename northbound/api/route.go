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
} // @name KubevirtRoute

// modelRoutes converts valid routes. It keeps host bits, so that model.Router.Validate refuses them.
func modelRoutes(routes []Route) (out []model.Route) {
	for _, r := range routes {
		destination, _ := netip.ParsePrefix(text(r.Destination))
		out = append(out, model.Route{Destination: destination, Nexthop: address(r.Nexthop)})
	}
	return out
}

// RoutesOf returns routes as clients see them.
func RoutesOf(routes []model.Route) (out []Route) {
	for _, r := range routes {
		out = append(out, Route{new(r.Destination.String()), new(r.Nexthop.String())})
	}
	return out
}
