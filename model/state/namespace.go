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
	inNetwork, ofRouter := referenceKey(model.KindNetwork, prefix), referenceKey(model.KindRouter, prefix)
	switch kind {
	case model.KindNetwork:
		found = withPrefix(txn, t.networks, t.networks.primary.Query(prefix))
	case model.KindSecurityGroup:
		found = withPrefix(txn, t.securityGroups, t.securityGroups.primary.Query(prefix))
	case model.KindRouter:
		found = withPrefix(txn, t.routers, t.routers.primary.Query(prefix))
	case model.KindPort:
		found = withPrefix(txn, t.ports, portByQualifiedVM.Query(prefix), portByReference.Query(inNetwork))
	case model.KindLoadBalancer:
		found = withPrefix(txn, t.loadBalancers, t.loadBalancers.primary.Query(prefix), loadBalancerByReference.Query(inNetwork))
	case model.KindFloatingIP:
		found = withPrefix(txn, t.floatingIPs, t.floatingIPs.primary.Query(prefix), floatingIPByReference.Query(ofRouter))
		for _, r := range sortedByKey(withPrefix(txn, t.routers, routerByInternal.Query(prefix))) {
			found = appendObjects(found, s.FloatingIPsByRouter(r.Key()))
		}
	}
	return sortedByKey(found)
}

func withPrefix[T model.Object](txn statedb.ReadTxn, t table[T], prefixes ...statedb.Query[T]) (found []model.Object) {
	for _, prefix := range prefixes {
		found = appendObjects(found, statedb.ToSeq(t.Prefix(txn, prefix)))
	}
	return found
}

// sortedByKey also removes duplicates.
func sortedByKey(objects []model.Object) []model.Object {
	slices.SortFunc(objects, func(a, b model.Object) int { return strings.Compare(a.Key(), b.Key()) })
	return slices.Compact(objects)
}
