package record

import (
	"cmp"
	"maps"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/team"
)

// Conntrack returns the decisions that keep established connections: networks and routers get back their conntrack
// zones, and routers their gateways. Whatever else has such a zone in the backup loses it, and the leader gives it another.
func (r Records) Conntrack(db state.View) []store.Decision {
	return slices.Concat(r.networkZones(db), r.routerZones(db))
}

func (r Records) networkZones(db state.View) (decisions []store.Decision) {
	shown := map[string]uint16{}
	for _, p := range r.Ports {
		shown[p.NetworkID] = max(shown[p.NetworkID], p.ConntrackZone)
	}
	for ref, s := range r.Objects {
		if ref.Kind == team.KindNetwork || ref.Kind == team.KindProviderNetwork {
			shown[ref.ID()] = s.Zone
		}
	}
	taken := map[uint16]bool{}
	wanted := map[string]model.NetworkStatus{}
	for n := range db.Networks() {
		if zone := shown[n.ID]; zone >= model.ZoneNetworks && !taken[zone] {
			taken[zone] = true
			next := *cmp.Or(db.NetworkStatus(n.ID), &model.NetworkStatus{ID: n.ID, Life: n.Created})
			next.Zone = zone
			wanted[n.ID] = next
		}
	}
	for old := range db.NetworkStatuses() {
		if _, isShown := wanted[old.ID]; !isShown && taken[old.Zone] {
			next := *old
			next.Zone = 0
			wanted[old.ID] = next
		}
	}
	for _, id := range slices.Sorted(maps.Keys(wanted)) {
		next := wanted[id]
		if old := db.NetworkStatus(id); old == nil || old.Zone != next.Zone {
			decisions = append(decisions, store.Decision{Old: db.Get(model.KindNetworkStatus, id), New: &next})
		}
	}
	return decisions
}

func (r Records) routerZones(db state.View) (decisions []store.Decision) {
	taken := map[uint16]bool{}
	isTaken := func(zone uint16) bool { return zone != 0 && taken[model.ZoneNumber(zone)] }
	wanted := map[string]model.RouterStatus{}
	showsZone := map[string]bool{}
	for router := range db.Routers() {
		ref, ok := team.RefOf(team.Key{Kind: model.KindRouter, ID: router.Name})
		shown := r.Objects[ref]
		if !ok || !ref.Owns(router) || shown.IsZero() || isTaken(shown.Zone) || isTaken(shown.CombinedZone) {
			continue
		}
		taken[model.ZoneNumber(shown.Zone)] = true
		taken[model.ZoneNumber(shown.CombinedZone)] = true
		showsZone[router.Name] = shown.Zone != 0
		wanted[router.Name] = shownRouter(db, router, shown)
	}
	for old := range db.RouterStatuses() {
		next, ok := wanted[old.Name]
		if !ok {
			next = *old
		}
		if !showsZone[old.Name] && (isTaken(next.Zone) || isTaken(next.CombinedZone)) {
			next.Zone = 0
			next.CombinedZone = 0
			wanted[old.Name] = next
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		next := wanted[name]
		if old := db.RouterStatus(name); old == nil || old.Zone != next.Zone || old.CombinedZone != next.CombinedZone || old.Gateway != next.Gateway {
			decisions = append(decisions, store.Decision{Old: db.Get(model.KindRouterStatus, name), New: &next})
		}
	}
	return decisions
}

func shownRouter(db state.View, r *model.Router, shown team.Shown) model.RouterStatus {
	next := *cmp.Or(db.RouterStatus(r.Name), &model.RouterStatus{Name: r.Name, Life: r.Created})
	if shown.Zone != 0 { // v0.7.0 shows none
		next.Zone = shown.Zone
		next.CombinedZone = shown.CombinedZone
	}
	if n := db.Node(shown.Gateway); n != nil && n.IsGateway() && next.Gateway != shown.Gateway {
		next.Gateway = shown.Gateway
		next.Moves++
	}
	return next
}
