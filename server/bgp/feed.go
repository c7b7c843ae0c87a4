package bgp

import (
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/server/evpn"
)

// routeFeed turns the state's changes into a peer's route changes. It outlasts a speaker, because the peer's stale routes do.
type routeFeed struct {
	changes  *state.Subscription
	revision int64
	table    *routeTable
	stale    *staleRoutes
	evpn     *evpn.Exporter
}

// newRouteFeed subscribes to db. The caller closes changes.
func newRouteFeed(db *state.DB, p peer, restartTime time.Duration) *routeFeed {
	changes, snap := db.Subscribe()
	table, _ := newRouteTable(snap.View, p.networks)
	return &routeFeed{changes: changes, revision: snap.Revision(), table: table, stale: newStaleRoutes(table, restartTime), evpn: evpn.NewExporter(snap.View, p.evpn)}
}

// take returns what has changed since the last call, and the store's revision.
func (f *routeFeed) take() (changes routeChanges, revision int64) {
	snap, changed := f.changes.Take()
	f.revision = snap.Revision()
	changes = f.stale.override(f.table.update(snap.View, changed), time.Now())
	changes.evpn = f.evpn.Update(snap.View, changed)
	return changes, f.revision
}

// all returns the routes for a new speaker, and their revision.
func (f *routeFeed) all() (changes routeChanges, revision int64) {
	changes.evpn = f.evpn.All()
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
