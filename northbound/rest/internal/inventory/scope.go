package inventory

import (
	"iter"
	"maps"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// kinds are the kinds that are searched, in the order of results that match equally well.
var kinds = []model.Kind{
	model.KindRouter, model.KindNetwork, model.KindLoadBalancer, model.KindPort, model.KindFloatingIP, model.KindSecurityGroup,
	model.KindFirewallPolicy, model.KindNode,
}

// HasKind reports whether objects of a kind can be searched.
func HasKind(k model.Kind) bool { return slices.Contains(kinds, k) }

// Count counts the objects, and lists their namespaces.
func Count(db state.Snapshot) api.Inventory {
	counts, namespaces := map[string]int{}, map[string]bool{}
	for _, k := range kinds {
		counts[string(k)] = db.Len(k)
		for o := range db.Objects(k) {
			namespaces[namespaceOf(db, o)] = true
		}
	}
	delete(namespaces, "")
	return api.Inventory{Counts: counts, Namespaces: append([]string{}, slices.Sorted(maps.Keys(namespaces))...)}
}

// namespaceOf returns the namespace that an object came from, or else the one in its id. A port or a
// load balancer that has neither is in the namespace of its network.
func namespaceOf(db state.Snapshot, o model.Object) string {
	if namespace := model.NamespaceOf(o); namespace != "" {
		return namespace
	}
	if namespace := defaults.Namespace(o.Key()); namespace != "" {
		return namespace
	}
	if id := networkOf(o); id != "" {
		if n := db.Network(id); n != nil {
			return namespaceOf(db, n)
		}
	}
	return ""
}

// networkOf returns the network of a port or a load balancer.
func networkOf(o model.Object) string {
	switch x := o.(type) {
	case *model.Port:
		return x.NetworkID
	case *model.LoadBalancer:
		return x.NetworkID
	}
	return ""
}

// candidates returns at least the objects of a kind that are in a scope. Only ports are so many that they need an index.
func candidates(db state.Snapshot, k model.Kind, s api.Scope) iter.Seq[model.Object] {
	if k != model.KindPort || s.Namespace == "" {
		return db.Objects(k)
	}
	ports := db.NamespaceCandidates(k, s.Namespace)
	for n := range db.Networks() {
		if n.Origin.Namespace == s.Namespace && defaults.Namespace(n.ID) != s.Namespace { // the index goes by ids
			for p := range db.PortsByNetwork(n.ID) {
				ports = append(ports, p)
			}
		}
	}
	return slices.Values(dedup.List(ports))
}

func inScope(db state.Snapshot, o model.Object, s api.Scope) bool {
	return (s.Network == "" || inNetwork(o, s.Network)) &&
		(s.Router == "" || behindRouter(o, db.Router(s.Router))) &&
		(s.Namespace == "" || namespaceOf(db, o) == s.Namespace)
}

func inNetwork(o model.Object, id string) bool {
	switch x := o.(type) {
	case *model.Network:
		return x.ID == id
	case *model.Router:
		return slices.Contains(x.Internal, id) || x.External != nil && x.External.NetworkID == id
	case *model.FloatingIP:
		return x.NetworkName == id
	}
	return networkOf(o) == id
}

func behindRouter(o model.Object, r *model.Router) bool {
	if r == nil {
		return false
	}
	switch x := o.(type) {
	case *model.Router:
		return x.Name == r.Name
	case *model.Network:
		return slices.Contains(r.Internal, x.ID)
	case *model.FloatingIP:
		return x.RouterName == r.Name
	}
	return slices.Contains(r.Internal, networkOf(o))
}
