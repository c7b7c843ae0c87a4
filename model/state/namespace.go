package state

import (
	"slices"
	"strings"

	"github.com/cilium/statedb"

	"kvnet/model"
)

// NamespaceCandidates returns the objects of a kind that can be in a namespace, by key: those of which the key, VM, network
// or router begins with the namespace and a slash, and the floating IPs of a router with such a network.
func (s Snapshot) NamespaceCandidates(kind model.Kind, namespace string) (found []model.Object) {
	t, txn, prefix := typed(s.t), reading(s.txn), namespace+"/"
	switch kind {
	case model.KindNetwork:
		found = withPrefix(txn, t.networks, prefix, t.networks.primary)
	case model.KindSecurityGroup:
		found = withPrefix(txn, t.securityGroups, prefix, t.securityGroups.primary)
	case model.KindRouter:
		found = withPrefix(txn, t.routers, prefix, t.routers.primary)
	case model.KindPort:
		found = withPrefix(txn, t.ports, prefix, portByQualifiedVM.Index, portByNetwork.Index)
	case model.KindLoadBalancer:
		found = withPrefix(txn, t.loadBalancers, prefix, t.loadBalancers.primary, loadBalancerByNetwork.Index)
	case model.KindFloatingIP:
		found = withPrefix(txn, t.floatingIPs, prefix, t.floatingIPs.primary, floatingIPByRouter.Index)
		for _, r := range sortedByKey(withPrefix(txn, t.routers, prefix, routerByInternal.Index)) {
			for f := range s.FloatingIPsByRouter(r.Key()) {
				found = append(found, f)
			}
		}
	}
	return sortedByKey(found)
}

func withPrefix[T model.Object](txn statedb.ReadTxn, t table[T], prefix string, indexes ...statedb.Index[T, string]) (found []model.Object) {
	for _, index := range indexes {
		for o := range t.Prefix(txn, index.Query(prefix)) {
			found = append(found, o)
		}
	}
	return found
}

// sortedByKey also removes duplicates.
func sortedByKey(objects []model.Object) []model.Object {
	slices.SortFunc(objects, func(a, b model.Object) int { return strings.Compare(a.Key(), b.Key()) })
	return slices.Compact(objects)
}
