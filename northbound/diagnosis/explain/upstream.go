package explain

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
)

// noteUpstreamRoute notes that an address behind a router needs a route in the upstream router, and who announces it.
// r is in the view of the address's family.
func (f *fabric) noteUpstreamRoute(r *model.Router, ip netip.Addr) {
	routing := routerRouting(viewOf(f.DB, ip), ip)
	routed := routing != nil && routing.Name == r.Name
	refusal := ""
	for fip := range f.DB.FloatingIPsByAddress(ip) {
		if route, why := handlers.FloatingIPRoute(f.DB.View, fip); fip.RouterName == r.Name {
			routed = routed || route.Destination.IsValid()
			refusal = why
		}
	}
	if !routed {
		if refusal != "" {
			f.note("The trace assumes that the upstream router reaches %s, although it gets no route: %s.", ip, refusal)
		}
		return
	}
	f.note("The trace assumes that %s is routed to %s in the external network.", ip, r.SNATIP())
	for _, p := range f.BGPPeerings {
		switch {
		case !p.Networks.Contains(r.External.NetworkID):
		case p.Down == "":
			f.note("Server %s announces that route to BGP peer %s.", p.Server, p.Peer)
		default:
			f.note("Server %s cannot announce that route to BGP peer %s: %s.", p.Server, p.Peer, p.Down)
		}
	}
}
