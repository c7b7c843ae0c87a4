package inventory

import (
	"cmp"
	"iter"
	"slices"
	"sort"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/relation"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/distribution"
)

// The limits of a graph keep it readable. Objects with something wrong are the last to be left out.
const (
	maxRouters     = 12
	maxNetworks    = 12
	maxPeers       = 12 // outside the scope
	maxFloatingIPs = 3  // of a router, that lead nowhere

	// The networks of a graph share these.
	maxPorts     = 96
	maxBalancers = 16
)

// Topology returns the graph of the router, the network or the namespace that a scope names. It has
// no vertices if there is no such thing.
func Topology(db Site, scope api.Scope) api.Topology {
	g := &graph{db: db, scope: scope, index: map[model.Object]int{}, Vertices: []api.Vertex{}, Edges: []api.Edge{}}
	networks := g.add(g.networksInScope(), maxNetworks, noParent, scope)
	omittedNetworks := slices.IndexFunc(g.Vertices, func(v api.Vertex) bool { return v.Omitted != nil })
	routers := g.add(g.routersInScope(networks), maxRouters, noParent, scope)
	for _, r := range routers {
		g.connectRouter(r.(*model.Router), omittedNetworks)
	}
	g.fillNetworks(networks)
	for _, r := range routers {
		g.addFloatingIPs(r.(*model.Router))
	}
	g.addPeerings(routers)
	return g.Topology
}

type graph struct {
	api.Topology
	db    Site
	scope api.Scope
	index map[model.Object]int // of each object's vertex
}

const noParent = -1

// entries returns the objects that keep accepts.
func entries[T model.Object](db Site, objects iter.Seq[T], keep func(T) bool) (out []entry) {
	for o := range objects {
		if keep(o) {
			out = append(out, entryOf(db, o))
		}
	}
	return out
}

// networksInScope includes the networks of others in which a namespace has VMs or load balancers.
func (g *graph) networksInScope() []entry {
	used := map[string]bool{}
	if g.scope.Namespace != "" {
		for _, k := range []model.Kind{model.KindPort, model.KindLoadBalancer} {
			for o := range candidates(g.db.Snapshot, k, g.scope) {
				if inScope(g.db.Snapshot, o, g.scope) {
					used[relation.ParentOf(o).Key] = true
				}
			}
		}
	}
	list := entries(g.db, g.db.Networks(), func(n *model.Network) bool { return used[n.ID] || inScope(g.db.Snapshot, n, g.scope) })
	if len(list) > maxNetworks {
		for i, e := range list {
			list[i].rank = severityRank(g.worstIn(e.object.Key()))
		}
	}
	return list
}

// worstIn returns the worst severity of the ports and load balancers of a network.
func (g *graph) worstIn(network string) string {
	contents := slices.Concat([]entry{{}},
		entries(g.db, g.db.PortsByNetwork(network), func(*model.Port) bool { return true }),
		entries(g.db, g.db.LoadBalancersByNetwork(network), func(*model.LoadBalancer) bool { return true }))
	return slices.MinFunc(contents, worstFirst).severity
}

// routersInScope includes the routers of the networks, unless the scope is one router.
func (g *graph) routersInScope(networks []model.Object) []entry {
	return entries(g.db, g.db.Routers(), func(r *model.Router) bool {
		return inScope(g.db.Snapshot, r, g.scope) ||
			g.scope.Router == "" && slices.ContainsFunc(networks, func(n model.Object) bool { return slices.Contains(r.Internal, n.Key()) })
	})
}

// add adds up to limit entries below a parent, and one vertex for the rest. It returns those it added.
func (g *graph) add(list []entry, limit, parent int, scope api.Scope) (added []model.Object) {
	slices.SortFunc(list, func(a, b entry) int {
		if c := cmp.Or(cmp.Compare(a.tier, b.tier), worstFirst(a, b), cmp.Compare(a.rank, b.rank)); c != 0 {
			return c
		}
		return byName(a, b)
	})
	if len(list) <= limit+1 { // a vertex for one omitted object would save nothing
		limit = len(list)
	}
	shown, rest := list[:limit], list[limit:]
	slices.SortFunc(shown, byName) // so that vertices keep their places when a severity changes
	for _, e := range shown {
		g.connect(parent, g.vertex(e))
		added = append(added, e.object)
	}
	if len(rest) > 0 {
		g.Vertices = append(g.Vertices, api.Vertex{Omitted: &api.Omitted{Kind: rest[0].object.Kind(), Count: len(rest), Severity: slices.MinFunc(rest, worstFirst).severity, Scope: scope}})
		g.connect(parent, len(g.Vertices)-1)
	}
	return added
}

// vertex returns the index of an object's vertex, which it adds if there is none.
func (g *graph) vertex(e entry) int {
	i, ok := g.index[e.object]
	if !ok {
		i = len(g.Vertices)
		g.index[e.object] = i
		g.Vertices = append(g.Vertices, api.Vertex{Object: new(e.summary(g.db.Snapshot)), EVPN: g.evpn(e.object)})
	}
	return i
}

// evpn returns nil for an object without a VNI.
func (g *graph) evpn(o model.Object) *api.VertexEVPN {
	e := model.EVPNOf(o)
	if !e.HasVNI() {
		return nil
	}
	return &api.VertexEVPN{VNI: e.VNI, VTEPs: len(slices.Collect(g.db.EVPNRoutesIn(e.VNI, model.RouteToVTEP)))}
}

func (g *graph) connect(from, to int) {
	if e := (api.Edge{From: from, To: to}); from != noParent && !slices.Contains(g.Edges, e) {
		g.Edges = append(g.Edges, e)
	}
}

// connectRouter adds the edges of a router. omitted is the vertex of the networks without their own, or -1.
func (g *graph) connectRouter(r *model.Router, omitted int) {
	for _, id := range r.Internal {
		n := g.db.Network(id)
		if i, ok := g.index[n]; ok {
			g.connect(g.index[r], i)
		} else if n != nil && omitted >= 0 && inScope(g.db.Snapshot, n, g.scope) {
			g.connect(g.index[r], omitted)
		}
	}
	if r.External == nil {
		return
	}
	if n := g.db.Network(r.External.NetworkID); n != nil {
		i := g.vertex(entryOf(g.db, n))
		g.Vertices[i].External = true
		g.connect(i, g.index[r])
	}
}

// fillNetworks adds the load balancers and ports of networks.
func (g *graph) fillNetworks(networks []model.Object) {
	scopes, balancers, ports := make([]api.Scope, len(networks)), make([][]entry, len(networks)), make([][]entry, len(networks))
	for i, n := range networks {
		scopes[i].Network = n.Key()
		if defaults.NamespaceOf(g.db, n) != g.scope.Namespace { // other namespaces use it too
			scopes[i].Namespace = g.scope.Namespace
		}
		balancers[i] = entries(g.db, g.db.LoadBalancersByNetwork(n.Key()), func(lb *model.LoadBalancer) bool { return inScope(g.db.Snapshot, lb, scopes[i]) })
		ports[i] = entries(g.db, g.db.PortsByNetwork(n.Key()), func(p *model.Port) bool { return inScope(g.db.Snapshot, p, scopes[i]) })
		for j, e := range ports[i] { // those with more to show go first
			if len(relation.Users(g.db, e.object)) == 0 {
				ports[i][j].rank = 1
			}
		}
	}
	balancerLimit, portLimit := fairShare(balancers, maxBalancers), fairShare(ports, maxPorts)
	for i, n := range networks {
		shown := g.add(balancers[i], balancerLimit, g.index[n], scopes[i])
		g.add(ports[i], portLimit, g.index[n], scopes[i])
		for _, lb := range shown {
			g.connectMembers(lb.(*model.LoadBalancer))
		}
	}
}

// fairShare returns the highest limit for each list with which all have at most total entries.
func fairShare(lists [][]entry, total int) int {
	return sort.Search(total, func(limit int) bool {
		sum := 0
		for _, list := range lists {
			sum += min(len(list), limit+1)
		}
		return sum > total
	})
}

func (g *graph) connectMembers(lb *model.LoadBalancer) {
	for _, ip := range lb.Members {
		p := g.db.HolderOfAddress(lb.NetworkID, ip)
		if p == nil && ip.Is6() {
			p = g.db.In(model.IPv6).HolderOfAddress(lb.NetworkID, ip)
		}
		if p == nil {
			continue
		}
		if i, ok := g.index[g.db.Port(p.MAC)]; ok { // the IPv6 view has copies
			g.Edges = append(g.Edges, api.Edge{From: g.index[lb], To: i, Member: g.db.LoadBalancerStatus(lb.Name).HealthOf(ip).State})
		}
	}
}

// addFloatingIPs notes floating IPs at their targets. Those without a target get vertices.
func (g *graph) addFloatingIPs(r *model.Router) {
	var unused []entry
	for f := range g.db.FloatingIPsByRouter(r.Name) {
		target := diagnosis.TargetOf(g.db.Snapshot, f)
		if i, ok := g.index[target]; ok {
			g.Vertices[i].FloatingIPs = append(g.Vertices[i].FloatingIPs, f.FloatingIP.String())
			if e := entryOf(g.db, f); e.severity != "" || !e.readiness.Ready {
				g.Vertices[i].FaultyFloatingIPs = append(g.Vertices[i].FaultyFloatingIPs, e.summary(g.db.Snapshot))
			}
			if d := distribution.Of(g.db.View, f); d != nil {
				g.Vertices[i].Distributions = append(g.Vertices[i].Distributions, api.AddressDistribution{Address: f.FloatingIP.String(), Distribution: *d})
			}
		} else if target == nil && inScope(g.db.Snapshot, f, g.scope) {
			unused = append(unused, entryOf(g.db, f))
		}
	}
	g.add(unused, maxFloatingIPs, g.index[r], api.Scope{Router: r.Name})
}
