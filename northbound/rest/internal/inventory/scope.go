package inventory

import (
	"iter"
	"maps"
	"slices"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/relation"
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
			namespaces[defaults.NamespaceOf(db, o)] = true
		}
	}
	delete(namespaces, "")
	return api.Inventory{Counts: counts, Namespaces: append([]string{}, slices.Sorted(maps.Keys(namespaces))...)}
}

// candidates returns at least the objects of a kind that are in a scope.
func candidates(db state.Snapshot, k model.Kind, s api.Scope) iter.Seq[model.Object] {
	if s.Namespace == "" {
		return db.Objects(k)
	}
	return slices.Values(db.NamespaceCandidates(k, s.Namespace))
}

func inScope(db state.Snapshot, o model.Object, s api.Scope) bool {
	return (s.Network == "" || inNetwork(o, s.Network)) &&
		(s.Router == "" || behindRouter(o, db.Router(s.Router))) &&
		(s.Namespace == "" || defaults.NamespaceOf(db, o) == s.Namespace)
}

// inNetwork reports whether an object is a network, or names it.
func inNetwork(o model.Object, id string) bool {
	network := model.Ref{Kind: model.KindNetwork, Key: id}
	return model.RefOf(o) == network || relation.Names(o, network)
}

// behindRouter reports whether an object or its parent is a router, or one of its internal networks. r may be nil.
func behindRouter(o model.Object, r *model.Router) bool {
	return r != nil && slices.ContainsFunc([]model.Ref{model.RefOf(o), relation.ParentOf(o).Ref}, func(ref model.Ref) bool {
		return ref == model.RefOf(r) || ref.Kind == model.KindNetwork && slices.Contains(r.Internal, ref.Key)
	})
}
