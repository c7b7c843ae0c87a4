package bgp

import (
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// routeFeed turns the state's changes into a peer's route changes. It outlasts a speaker, because the peer's stale routes do.
type routeFeed struct {
	changes  *state.Subscription
	revision int64
	table    *routeTable
	stale    *staleRoutes
}

// newRouteFeed subscribes to db. The caller closes changes.
func newRouteFeed(db *state.DB, networks model.BGPNetworks, restartTime time.Duration) *routeFeed {
	changes, snap := db.Subscribe()
	table, _ := newRouteTable(snap.View, networks)
	return &routeFeed{changes: changes, revision: snap.Revision(), table: table, stale: newStaleRoutes(table, restartTime)}
}

// take returns what has changed since the last call, and the store's revision.
func (f *routeFeed) take() (changes routeChanges, revision int64) {
	snap, changed := f.changes.Take()
	f.revision = snap.Revision()
	return f.stale.override(f.table.update(snap.View, changed), time.Now()), f.revision
}

// all returns the routes for a new speaker, and their revision.
func (f *routeFeed) all() (changes routeChanges, revision int64) {
	for prefix := range f.table.claims {
		changes.announce = append(changes.announce, model.Route{Destination: prefix, Nexthop: f.table.nexthop(prefix)})
	}
	for prefix, route := range f.stale.routes {
		if route.nexthop.IsValid() {
			changes.announce = append(changes.announce, model.Route{Destination: prefix, Nexthop: route.nexthop})
		}
	}
	return changes, f.revision
}
