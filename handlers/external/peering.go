package external

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
)

// peering keeps a peer's floating IPs within reach of a router's routed prefixes. The peer drops the sources that it lists if
// they come from outside, so those pass SNAT.
func peering(db state.View, router, peer string, out *rule.Output) {
	if !routesExternally.Of(db, router) {
		return
	}
	sources := listedByPeer.Of(db, routerPair{router, peer})
	l, ok := linkOf(db, handlers.SiteOf(db, router))
	if !ok || len(sources) == 0 {
		return
	}
	set := out.Owner(db, name, "router", router, "peer", peer)
	set.OmitIfEmpty = true
	w := l.writeTo(set)
	for _, floating := range floatingAddresses.Of(db, peer) {
		for _, source := range sources {
			w.forceSNAT(handlers.MatchPrefix(source), floating)
		}
	}
}

type routerPair struct{ router, peer string }

// listedByPeer are those of an active peer's cidrs for a router that overlap the router's routed prefixes.
var listedByPeer = state.NewFact(func(db state.View, k routerPair) (listed []netip.Prefix) {
	if !handlers.PeerOf(db, k.router, k.peer).Active {
		return nil
	}
	routed := handlers.RoutingTableOf(db, k.router).Routed
	for _, cidr := range db.Router(k.peer).PeeringWith(k.router).CIDRs {
		if slices.ContainsFunc(routed, func(s handlers.Subnet) bool { return s.Prefix.Overlaps(cidr) }) {
			listed = append(listed, cidr)
		}
	}
	return listed
})

// floatingAddresses are those of a router's floating IPs that lead to a VM or a load balancer, ascending.
var floatingAddresses = state.NewFact(func(db state.View, router string) (addresses []netip.Addr) {
	for f := range db.FloatingIPsByRouter(router) {
		if isInUse(db, f) {
			addresses = append(addresses, f.FloatingIP)
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
})

func isInUse(db state.View, f *model.FloatingIP) bool {
	return f.FixedIP.IsValid() && handlers.CheckFloatingAddress(db, f) == nil && handlers.FloatingIPStands(db, f)
}
