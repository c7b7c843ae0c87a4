package vmport

import (
	"net/netip"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/ipam"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
)

// ownRouter returns the Router of a pod's network, or nil. One of another namespace does not count: its team could
// attract any of the pod's connections.
func ownRouter(in source.Input, pod *source.Object, network string) *model.Router {
	for router := range in.DB.RoutersByInternal(network) {
		if router.IsTeams() && router.Origin.Namespace == pod.Namespace {
			return router
		}
	}
	return nil
}

// podRoutes returns the destinations that a starting pod is to reach through its Router.
func (r *request) podRoutes() (routes []netip.Prefix) {
	router := ownRouter(r.in, r.vm, r.attachment.network)
	if router == nil {
		return nil
	}
	essential := r.in.EssentialClusterIPs()
	for _, id := range router.Internal {
		if n := r.in.DB.Network(id); n != nil && id != r.attachment.network {
			routes = append(routes, n.Prefix(), n.CIDR6)
		}
	}
	routes = slices.DeleteFunc(routes, func(p netip.Prefix) bool { return !p.IsValid() || slices.ContainsFunc(essential, p.Contains) })
	if r.vm.VM.Pod.StaticRoutes {
		routes = append(routes, r.staticRoutes(router, essential)...)
	}
	if !r.in.DB.Network(r.attachment.network).CIDR6.IsValid() {
		routes = slices.DeleteFunc(routes, func(p netip.Prefix) bool { return p.Addr().Is6() })
	}
	return dedup.List(routes)
}

// staticDestinations returns those of a router's static routes, and the cidrs of its peerings. A peering need not be
// active, because a pod keeps the routes with which it started.
func (r *request) staticDestinations(router *model.Router) (out []netip.Prefix) {
	for _, route := range router.Routes {
		out = append(out, route.Destination)
	}
	own := r.in.DB.Network(r.attachment.network)
	for _, peering := range router.Peerings {
		for _, p := range peering.CIDRs {
			if !ipam.Covers(own.Prefix(), p) && !ipam.Covers(own.CIDR6, p) { // or the route would hide the pod's neighbours
				out = append(out, p)
			}
		}
	}
	return out
}

// staticRoutes returns the destinations that take none of the cluster's own traffic, and notes the others.
func (r *request) staticRoutes(router *model.Router, essential []netip.Addr) (routes []netip.Prefix) {
	var omitted []string
	for _, p := range r.staticDestinations(router) {
		switch {
		case p.Bits() == 0:
			omitted = append(omitted, p.String()+", which is a default route")
		case slices.ContainsFunc(essential, p.Contains):
			omitted = append(omitted, p.String()+", which covers "+errHidesClusterIP.Error())
		case r.in.NodeWithAddressIn(p) != nil:
			omitted = append(omitted, p.String()+", which covers the address of a node")
		default:
			routes = append(routes, p)
		}
	}
	if len(omitted) > 0 {
		r.warn(diagnosis.IdleField, "annotation %s gives no route to %s", source.StaticRoutesAnnotation, source.JoinFirst(dedup.List(omitted)))
	}
	return routes
}
