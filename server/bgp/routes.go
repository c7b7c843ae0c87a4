package bgp

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/server/evpn"
)

// routeSources are the kinds of the objects that need routes.
var routeSources = []model.Kind{model.KindRouter, model.KindFloatingIP}

// routeUnit is an object of routeSources, with the routes that it needed when it was last computed.
type routeUnit = state.Unit[[]model.Route]

// routeTable follows the routes that a peer should have. It belongs to one goroutine.
type routeTable struct {
	networks model.BGPNetworks
	follower *state.Follower[[]model.Route]
	// claims has several for one prefix if floating IPs share an address, or if two networks give it out.
	claims map[netip.Prefix][]claim
	count  routeCount
}

// claim is one object's need for a route.
type claim struct {
	unit    *routeUnit
	created int64
	nexthop netip.Addr
}

// routeCount is the number of routes in each family.
type routeCount [len(model.Families)]int

// routeChanges are what a peer must be told.
type routeChanges struct {
	announce []model.Route
	withdraw []netip.Prefix
	evpn     evpn.Changes
}

// newRouteTable returns the table of a state, and all its routes.
func newRouteTable(db state.View, networks model.BGPNetworks) (*routeTable, routeChanges) {
	var subjects []state.Subjects
	for _, kind := range routeSources {
		subjects = append(subjects, state.Objects(kind))
	}
	t := &routeTable{networks: networks, follower: state.NewFollower[[]model.Route](subjects...), claims: map[netip.Prefix][]claim{}}
	return t, t.recompute(t.follower.Renew(db))
}

// update takes in the changes that lead to a state.
func (t *routeTable) update(db state.View, changes []model.Change) routeChanges {
	return t.recompute(t.follower.Update(db, changes))
}

func (t *routeTable) recompute(units []*routeUnit) routeChanges {
	before := map[netip.Prefix]netip.Addr{}
	touch := func(p netip.Prefix) {
		if _, ok := before[p]; !ok {
			before[p] = t.nexthop(p)
		}
	}
	for _, u := range units {
		for _, route := range u.Data {
			touch(route.Destination)
			t.claims[route.Destination] = slices.DeleteFunc(t.claims[route.Destination], func(c claim) bool { return c.unit == u })
		}
		if u.Gone() {
			continue
		}
		var created int64
		t.follower.Run(u, func(db state.View) {
			o := db.Get(routeSources[u.Source], u.Key)
			created = o.Revisions().Created
			u.Data = t.routesOf(db, o)
		})
		for _, route := range u.Data {
			touch(route.Destination)
			t.claims[route.Destination] = append(t.claims[route.Destination], claim{u, created, route.Nexthop})
		}
	}
	return t.changesSince(before)
}

// changesSince compares prefixes with their former next hops, which are invalid for those that had no route.
func (t *routeTable) changesSince(before map[netip.Prefix]netip.Addr) (changes routeChanges) {
	for p, former := range before {
		switch now := t.nexthop(p); {
		case !now.IsValid():
			delete(t.claims, p)
			t.count[model.FamilyOf(p.Addr())]--
			changes.withdraw = append(changes.withdraw, p)
		case now != former:
			if !former.IsValid() {
				t.count[model.FamilyOf(p.Addr())]++
			}
			changes.announce = append(changes.announce, model.Route{Destination: p, Nexthop: now})
		}
	}
	return changes
}

// nexthop is that of the oldest claim, so that all servers agree and no new object takes the traffic of another.
func (t *routeTable) nexthop(p netip.Prefix) netip.Addr {
	if len(t.claims[p]) == 0 {
		return netip.Addr{}
	}
	return slices.MinFunc(t.claims[p], func(a, b claim) int {
		return cmp.Or(cmp.Compare(a.created, b.created), a.nexthop.Compare(b.nexthop))
	}).nexthop
}

func (t *routeTable) routesOf(db state.View, o model.Object) []model.Route {
	switch o := o.(type) {
	case *model.Router:
		if t.serves(o) {
			return slices.DeleteFunc(decide.UpstreamRoutes(db, o), func(route model.Route) bool {
				// An older object with the same external address would get the packets.
				inFamily := db.In(model.FamilyOf(route.Nexthop))
				return handlers.CheckSNATAddress(inFamily, inFamily.Router(o.Name)) != nil
			})
		}
	case *model.FloatingIP:
		if t.serves(db.Router(o.RouterName)) {
			if route, _ := handlers.FloatingIPRoute(db, o); route.Destination.IsValid() {
				return []model.Route{route}
			}
		}
	}
	return nil
}

// serves reports whether a router, which may be nil, is on one of the peer's networks.
func (t *routeTable) serves(r *model.Router) bool {
	return r != nil && r.External != nil && t.networks.Contains(r.External.NetworkID)
}
