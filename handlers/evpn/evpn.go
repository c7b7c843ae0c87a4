// Package evpn computes the rules by which workers exchange frames with VTEPs outside the cluster. They are on br-tun, and no
// packet passes a gateway. Each learned route has an owner of its own, so a new one computes only its own rules.
package evpn

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
)

const name = "evpn"

// New makes the handler.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{
		rule.ForFamilies(stretchedNetwork), shared.ForTunnelWorkers(floodList), rule.ForFamilies(port), rule.ForFamilies(router), rule.ForFamilies(route),
	}}
}

// route computes the rules of a learned route.
func route(db state.View, r *model.EVPNRoute, out *rule.Output) {
	if !r.IsRemote() || handlers.IsNodeAddress(db, r.NextHop) { // the node is newer than the route
		return
	}
	switch use := handlers.UseOfVNI(db, r.To.VNI); {
	case use.Network != "" && db.Family() == model.IPv4:
		bridgedRoute(out.Owner(db, name, "network", use.Network, "route", r.To.Value()), use.Network, r)
	case use.Router != "":
		set := out.Owner(db, name, "router", use.Router, "route", r.To.Value())
		set.OmitIfEmpty = true
		routedRoute(set, use.Router, r)
	}
}

func segmentOf(db state.View, network string) handlers.Segment {
	return handlers.TunnelSegment(handlers.TunnelOf(db, network).Segment)
}
