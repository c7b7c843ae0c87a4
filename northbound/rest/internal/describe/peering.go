package describe

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

// peerings adds the state and the prefixes of each of a router's peerings, and the requests that it has no entry for.
// Teams must not see those, and do not: they have no account of the REST API.
func (d *details) peerings(db state.Snapshot, r *model.Router) {
	for _, entry := range r.Peerings {
		name := "peering with " + entry.Router
		var link []api.Link
		if peer := db.Router(entry.Router); peer != nil {
			link = append(link, api.LinkTo(model.RefOf(peer), peer.Name))
		}
		status := handlers.PeeringStatusOf(db.View, r.Name, entry.Router)
		if !status.Active {
			d.add(name, api.PeeringWaiting+", because "+diagnosis.WhyPeeringWaits(db.View, r, entry.Router))
			d.link(link...)
			continue
		}
		if status.Discoverable {
			d.add(name, api.PeeringActive+", and the peer is discoverable")
		} else {
			d.add(name, api.PeeringActive)
		}
		d.link(link...)
		d.add("prefixes of "+entry.Router, api.PeeringStatusOf(entry.Router, status.Active, status.Discoverable, status.Prefixes).Prefixes...)
	}
	var requests []*model.Router
	for other := range db.Routers() {
		if other.PeeringWith(r.Name) != nil && r.PeeringWith(other.Name) == nil {
			requests = append(requests, other)
		}
	}
	if len(requests) > 0 {
		d.addLinks("peering requested by", linksTo(slices.Values(requests))...)
	}
}
