package evpn

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// This file has the pure decisions about one destination.

// reason says why a received route is ignored.
type reason struct{ cause, remedy string }

// The reasons. A route for which nothing has a use, such as one of a VNI without an object, has none.
var (
	unlistedVTEP = reason{"its next hop is outside the peer's evpn.vteps", "add the VTEP to evpn.vteps in --bgp, if it may send into the VNI"}
	wrongFamily  = reason{"its next hop is not of the tunnels' address family", "give the VTEP an address of the nodes' family"}
	wrongTarget  = reason{"kvnet imports none of its route targets", "make evpn.routeTargets agree with the other side's"}
	wrongLayer   = reason{"one side uses the VNI for a network, and the other for a router", "give each of them its own VNI"}
	tableFull    = reason{"the VNI or the cluster has as many routes as it can store", "filter the routes at the peer"}
)

// whyIgnored returns the zero reason for an offer that can be used.
func whyIgnored(db state.View, use handlers.VNIUse, o Offer) reason {
	imports := func(target string) bool {
		if len(use.RouteTargets) > 0 {
			return slices.Contains(use.RouteTargets, target)
		}
		return strings.HasSuffix(target, ":"+strconv.FormatUint(uint64(o.To.VNI), 10))
	}
	switch {
	case o.unlisted:
		return unlistedVTEP
	case !db.TunnelFamily().Has(o.NextHop):
		return wrongFamily
	case !slices.ContainsFunc(strings.Fields(o.RouteTargets), imports):
		return reason{wrongTarget.cause + ", which are " + model.Shown(o.RouteTargets), wrongTarget.remedy}
	case o.routed != (use.Router != ""):
		return wrongLayer
	}
	return reason{}
}

// usable returns the offers that can be stored. If there are none, it says why one of the others is ignored.
func usable(db state.View, use handlers.VNIUse, offers []Offer) (out []Offer, ignored reason) {
	for _, o := range offers {
		if handlers.IsNodeAddress(db, o.NextHop) { // a route reflector returns the cluster's own routes
			continue
		}
		if why := whyIgnored(db, use, o); why == (reason{}) {
			out = append(out, o)
		} else if ignored == (reason{}) || why.cause < ignored.cause {
			ignored = why
		}
	}
	if len(out) > 0 {
		return out, reason{}
	}
	return nil, ignored
}

// isWanted reports whether the holder of a VNI could have a use for a route.
func isWanted(db state.View, use handlers.VNIUse, to model.EVPNDestination) bool {
	if use.Router != "" && to.Prefix.IsValid() {
		return handlers.VRFOf(db.In(model.FamilyOf(to.Prefix.Addr())), use.Router).Uses(to.Prefix)
	}
	return use.Router != "" || use.Network != ""
}

// remote is the best route outside the cluster.
type remote struct {
	model.EVPNRoute
	static bool
}

// best merges the offers of the best VTEP, or returns nil. Among equals the stored one stays, as for a multihomed host.
func best(offers []Offer, stored netip.Addr) *remote {
	if len(offers) == 0 {
		return nil
	}
	first := func(a, b bool) int {
		switch {
		case a == b:
			return 0
		case a:
			return -1
		}
		return 1
	}
	chosen := slices.MinFunc(offers, func(a, b Offer) int {
		return cmp.Or(first(a.Static, b.Static), cmp.Compare(b.Sequence, a.Sequence), cmp.Compare(a.ASPathLength, b.ASPathLength),
			cmp.Compare(a.MED, b.MED), first(a.NextHop == stored, b.NextHop == stored), a.NextHop.Compare(b.NextHop), slices.Compare(a.RouterMAC[:], b.RouterMAC[:]))
	})
	r := &remote{model.EVPNRoute{To: chosen.To, NextHop: chosen.NextHop, RouterMAC: chosen.RouterMAC, Sequence: chosen.Sequence}, chosen.Static}
	for _, o := range offers {
		if o.NextHop != chosen.NextHop {
			continue
		}
		r.From, r.Flood = append(r.From, o.asn), r.Flood || o.flood
		if o.Address.IsValid() {
			r.Addresses = append(r.Addresses, o.Address)
		}
	}
	return r
}

// withStored adds to the best offer, which may be nil, what is stored of the same VTEP. keep is that of Table.lookUp.
func withStored(r *remote, old *model.EVPNRoute, keep bool) *remote {
	switch {
	case r == nil && keep:
		return &remote{EVPNRoute: *old}
	case r == nil:
		return nil
	case old.IsRemote() && old.NextHop == r.NextHop:
		r.From = append(r.From, old.From...)
		if keep {
			r.Flood, r.Addresses = r.Flood || old.Flood, append(r.Addresses, old.Addresses...)
		}
	}
	slices.Sort(r.From)
	r.From = slices.Compact(r.From)
	r.Addresses = ascending(r.Addresses)
	r.Addresses = r.Addresses[:min(len(r.Addresses), model.MaxEVPNAddresses)]
	return r
}

func ascending(addresses []netip.Addr) []netip.Addr {
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
}

// choose decides who has a destination. All routes may be nil. sent says that the local guest has just sent from the MAC.
func choose(old, local *model.EVPNRoute, r *remote, sent bool) *model.EVPNRoute {
	switch {
	case local != nil && (r == nil || old.IsLocal() || sent):
		return numbered(local, old, r)
	case r != nil:
		return &r.EVPNRoute
	}
	return nil
}

// numbered numbers the route of a local MAC. It outbids another VTEP only when the MAC arrives or migrates, so nothing flaps.
// It also does when a rival has gone, because FRR goes on ignoring lower numbers.
func numbered(local, old *model.EVPNRoute, r *remote) *model.EVPNRoute {
	if old == nil {
		return local
	}
	highest := max(old.Sequence, old.RivalSequence)
	if r != nil {
		highest = max(highest, r.Sequence)
	}
	local.Sequence, local.Arrived = old.Sequence, old.Arrived || !old.Local
	switch {
	case !old.Local || old.NextHop != local.NextHop || r == nil && old.Rival.IsValid():
		local.Sequence = min(highest, math.MaxUint32-1) + 1
	case r != nil && (r.static || r.Sequence >= old.Sequence):
		local.Rival, local.RivalSequence = r.NextHop, r.Sequence
	}
	return local
}

// workerOf returns the data address of the worker that runs a port's VM. It is invalid if there is none.
func workerOf(db state.View, p *model.Port) netip.Addr {
	if handlers.CheckMAC(db, p) != nil {
		return netip.Addr{}
	}
	return handlers.DataAddress(db, handlers.PlaceOf(db, p).Worker)
}

// heldAddresses calls f for each address of a port in both families, with the MAC that has it.
func heldAddresses(db state.View, stored *model.Port, f func(ip netip.Addr, mac model.MAC)) {
	for _, family := range model.Families {
		db := db.In(family)
		p, hasFamily := db.As(stored).(*model.Port)
		if !hasFamily {
			continue
		}
		for _, ip := range append(handlers.VirtualAddresses(db, p), handlers.OwnAddress(db, p)) {
			if ip.IsValid() {
				f(ip, handlers.LinkAddress(db, handlers.WithAddress(p, ip)))
			}
		}
	}
}

// localRoute returns the route to a MAC of a port, or nil if the port is on no worker.
func localRoute(db state.View, p *model.Port, to model.EVPNDestination) *model.EVPNRoute {
	r := &model.EVPNRoute{To: to, NextHop: workerOf(db, p), Local: true}
	if !r.NextHop.IsValid() {
		return nil
	}
	heldAddresses(db, p, func(ip netip.Addr, mac model.MAC) {
		if mac == to.MAC {
			r.Addresses = append(r.Addresses, ip)
		}
	})
	r.Addresses = ascending(r.Addresses)
	return r
}
