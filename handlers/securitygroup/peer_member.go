package securitygroup

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/labels"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// This file says which addresses of one network a selector means. In doubt a Deny matches, and nothing else does.

// peerQuery is a rule's selector, with all else on which its addresses depend. The rule's owner asks, so that no rule adds
// to the work for another team's ports.
type peerQuery struct {
	model.PeerSelector
	// namespace is that of the ports with the rule, for model.SameNamespace.
	namespace      string
	policy, denies bool
	// toServices says that the rule also covers the floating IPs and VIPs that lead to its VMs.
	toServices bool
}

// decide reports whether the rule matches an address that stands for several things: a Deny if it selects one of them, and
// another rule if it selects all.
func decide[T any](q peerQuery, things []T, selects func(T) bool) bool {
	if q.denies {
		return slices.ContainsFunc(things, selects)
	}
	return len(things) > 0 && !slices.ContainsFunc(things, func(x T) bool { return !selects(x) })
}

var parsedSelector = state.NewFact(func(_ state.View, text string) labels.Selector {
	if s, err := labels.Parse(text); err == nil {
		return s
	}
	return labels.Nothing()
})

// selectsNamespace takes the versions of a namespace's labels that its ports have. So a change applies to all of them as
// soon as it restricts one.
func (q peerQuery) selectsNamespace(db state.View, name string, versions []model.Labels) bool {
	switch {
	case name == "":
		return false
	case q.Namespaces == model.AllNamespaces:
		return true
	case q.Namespaces == model.SameNamespace && q.namespace != "":
		return name == q.namespace
	case q.Namespaces == model.SameNamespace, len(versions) == 0:
		return q.denies
	}
	selector := parsedSelector.Of(db, q.Namespaces)
	return decide(q, versions, func(l model.Labels) bool { return selector.Matches(labels.Set(l)) })
}

func (q peerQuery) selectsVM(db state.View, l model.PortLabels) bool {
	switch {
	case q.VMs == "":
		return true
	case l.VM == nil:
		return q.denies
	}
	selector := parsedSelector.Of(db, q.VMs)
	return selector.Matches(labels.Set(l.VM)) || l.Instance != nil && selector.Matches(labels.Set(l.Instance))
}

// endpoint is a port as selectors see it.
type endpoint struct {
	labels         model.PortLabels
	own, linkLocal netip.Addr
	allowed        []netip.Prefix
}

// endpointsIn has the ports of a network by namespace. Queries read it through the next facts, so that a new VM concerns
// only those that select its namespace.
var endpointsIn = state.NewFamilyFact(func(db state.View, network string) map[string][]endpoint {
	out := map[string][]endpoint{}
	for p := range db.PortsByNetwork(network) {
		e := endpoint{own: handlers.OwnAddress(db, p), linkLocal: p.LinkLocalAddress(), allowed: handlers.AllowedPrefixesIn(db.Family(), p)}
		if p.Labels != nil {
			e.labels = *p.Labels
		}
		out[p.Origin.Namespace] = append(out[p.Origin.Namespace], e)
	}
	return out
})

type namespaceInNetwork struct{ namespace, network string }

var endpointsOf = state.NewFamilyFact(func(db state.View, k namespaceInNetwork) []endpoint {
	return endpointsIn.Of(db, k.network)[k.namespace]
})

// namespacesIn has the namespaces with a port in a network, each with the distinct versions of its labels.
var namespacesIn = state.NewFamilyFact(func(db state.View, network string) map[string][]model.Labels {
	out := map[string][]model.Labels{}
	for namespace, endpoints := range endpointsIn.Of(db, network) {
		var versions []model.Labels
		for _, e := range endpoints {
			isSame := func(l model.Labels) bool { return maps.Equal(l, e.labels.Namespace) }
			if e.labels.Namespace != nil && !slices.ContainsFunc(versions, isSame) {
				versions = append(versions, e.labels.Namespace)
			}
		}
		out[namespace] = versions
	}
	return out
})

// ownAddressesIn are those of all ports of a network.
var ownAddressesIn = state.NewFamilyFact(func(db state.View, network string) addressSet {
	var all netipx.IPSetBuilder
	for _, endpoints := range endpointsIn.Of(db, network) {
		for _, e := range endpoints {
			all.Add(e.own)
		}
	}
	return setFrom(&all)
})

// memberQuery asks for the selected addresses of one network.
type memberQuery struct {
	peerQuery
	network string
	// only leaves out the other namespaces, if it is set.
	only string
}

func (k memberQuery) namespaces(db state.View) (names []string) {
	for name, versions := range namespacesIn.Of(db, k.network) {
		if (k.only == "" || name == k.only) && k.selectsNamespace(db, name, versions) {
			names = append(names, name)
		}
	}
	return names
}

// vmAddresses are those of the selected VMs. An allowed address does not count while it is another port's own.
var vmAddresses = state.NewFamilyFact(func(db state.View, k memberQuery) addressSet {
	var own, allowed netipx.IPSetBuilder
	for _, namespace := range k.namespaces(db) {
		for _, e := range endpointsOf.Of(db, namespaceInNetwork{namespace, k.network}) {
			if !k.selectsVM(db, e.labels) {
				continue
			}
			own.Add(e.own)
			for _, p := range e.allowed {
				if p.Bits() > 0 {
					allowed.AddPrefix(p)
				} else if k.denies { // a VM that may send from anywhere is not everybody
					allowed.AddPrefix(neighbourhoodOf.Of(db, k.network).prefix)
				}
			}
			if db.Family() == model.IPv6 && k.denies { // a guest may choose another link-local address
				own.AddPrefix(model.LinkLocal)
			} else if db.Family() == model.IPv6 {
				own.Add(e.linkLocal)
			}
		}
	}
	if others := setFrom(&allowed); len(others) > 0 {
		return setFrom(&own).plus(others.minus(ownAddressesIn.Of(db, k.network)))
	}
	return setFrom(&own)
})

// membersIn are the selected addresses of one network: those of VMs, VIPs, and the whole prefix if it is one namespace's.
var membersIn = state.NewFamilyFact(func(db state.View, k memberQuery) addressSet {
	n := handlers.NetworkOf(db, k.network)
	if n == nil || !n.Prefix().IsValid() {
		return nil
	}
	namespaces := k.namespaces(db)
	if len(namespaces) == 0 {
		return nil
	}
	var more netipx.IPSetBuilder
	if k.VMs == "" && soleNamespaceOf.Of(db, k.network) == namespaces[0] {
		more.AddPrefix(n.Prefix())
	}
	for lb := range db.LoadBalancersByNetwork(k.network) {
		isOfNamespace := k.VMs == "" && slices.Contains(namespaces, lb.Origin.Namespace)
		// Members have their IPv4 addresses in both families.
		if isOfNamespace || k.toServices && decide(k.peerQuery, lb.Members, vmAddresses.Of(db.In(model.IPv4), k).contains) {
			more.Add(lb.VIP)
		}
	}
	return vmAddresses.Of(db, k).plus(setFrom(&more))
})

// soleNamespaceOf is that of a team's tunnel network in which no other namespace has or may get a port. Otherwise it is empty.
var soleNamespaceOf = state.NewFact(func(db state.View, network string) string {
	n := db.Network(network)
	if n == nil || !n.Type.IsTunnel() || !n.IsTeams() || n.Shared || len(namespacesIn.Of(db, network)) > 1 {
		return ""
	}
	return n.Origin.Namespace
})
