package inventory

import (
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/api"
)

// peering is a router's entry for a peer that exists.
type peering struct {
	router, peer *model.Router
	isActive     bool
}

// peeringsOf returns the entries of some routers, and then those that other routers have for them.
func (g *graph) peeringsOf(routers []model.Object) []peering {
	between := func(r, peer *model.Router) peering {
		return peering{r, peer, handlers.PeerOf(g.db.View, r.Name, peer.Name).Active}
	}
	var own, others []peering
	for _, o := range routers {
		r := o.(*model.Router)
		for _, entry := range r.Peerings {
			if peer := g.db.Router(entry.Router); peer != nil {
				own = append(own, between(r, peer))
			}
		}
		for _, user := range g.db.ObjectsNaming(model.RefOf(r)) {
			if peer, ok := user.(*model.Router); ok && !slices.Contains(routers, user) {
				others = append(others, between(peer, r))
			}
		}
	}
	return append(own, others...)
}

// addPeerings joins routers to the peers that they name, or that name them. A peer outside the scope gets a vertex, but
// its networks do not. Peers that wait are the last to be left out.
func (g *graph) addPeerings(routers []model.Object) {
	peerings := g.peeringsOf(routers)
	waits := map[*model.Router]bool{}
	for _, p := range peerings {
		for _, r := range []*model.Router{p.router, p.peer} {
			if slices.Contains(routers, model.Object(r)) {
				continue
			}
			waits[r] = waits[r] || !p.isActive
		}
	}
	var others []entry
	for r, isWaiting := range waits {
		e := entryOf(g.db, r)
		if !isWaiting {
			e.tier = 1
		}
		others = append(others, e)
	}
	g.add(others, maxPeers, noParent, api.Scope{})
	for _, p := range peerings {
		g.connectPeer(p)
	}
}

// connectPeer adds the edge of a peering, unless the peer's entry has added it.
func (g *graph) connectPeer(p peering) {
	vertexOf := func(r *model.Router) int {
		if i, shown := g.index[r]; shown {
			return i
		}
		return len(g.Vertices) - 1 // the omitted peers have the last vertex
	}
	edge := api.Edge{From: vertexOf(p.router), To: vertexOf(p.peer), Peering: api.PeeringWaiting}
	if p.isActive {
		edge.Peering = api.PeeringActive
	}
	reverse := api.Edge{From: edge.To, To: edge.From, Peering: edge.Peering}
	if !slices.Contains(g.Edges, edge) && !slices.Contains(g.Edges, reverse) {
		g.Edges = append(g.Edges, edge)
	}
}
