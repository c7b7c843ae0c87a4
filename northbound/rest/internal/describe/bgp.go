package describe

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// BGPPeers returns a detail for each peering that carries the routes of a network, a router or a floating IP.
func BGPPeers(db state.Snapshot, o model.Object, peerings []model.BGPPeering) []api.Detail {
	var d details
	network := announcedNetwork(db.View, o)
	for _, p := range peerings {
		if network != "" && p.Networks.Contains(network) {
			d.add("BGP peer "+p.Peer.String()+" of server "+p.Server, p.State())
		}
	}
	return d
}

// announcedNetwork returns the external network in which an object has routes, or "".
func announcedNetwork(db state.View, o model.Object) string {
	switch o := o.(type) {
	case *model.Network:
		return o.ID
	case *model.Router:
		if len(decide.UpstreamRoutes(db, o)) > 0 {
			return o.External.NetworkID
		}
	case *model.FloatingIP:
		if route, _ := handlers.FloatingIPRoute(db, o); route.Destination.IsValid() {
			return db.Router(o.RouterName).External.NetworkID
		}
	}
	return ""
}
