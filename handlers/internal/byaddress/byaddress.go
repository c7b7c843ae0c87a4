// Package byaddress finds the objects with a private address in one network, or behind one router.
// Tenants often have equal addresses, so a reader of the state's indexes by address would run again for every such tenant.
//
// The results are sorted, and must not be modified.
package byaddress

import (
	"net/netip"

	"kvnet/model/state"
)

// key is an address in a network or behind a router.
type key struct {
	scope string
	ip    netip.Addr
}

// newIndex takes a function that groups the objects with an address by their scopes. A reader follows only one group.
func newIndex(group func(db state.View, ip netip.Addr, add func(scope, name string))) *state.Fact[key, []string] {
	groups := state.NewFamilyFact(func(db state.View, ip netip.Addr) map[string][]string {
		names := map[string][]string{}
		group(db, ip, func(scope, name string) { names[scope] = append(names[scope], name) })
		return names
	})
	return state.NewFamilyFact(func(db state.View, k key) []string { return groups.Of(db, k.ip)[k.scope] })
}

// BalancerNetwork returns the network of a load balancer, or "". Its readers do not run again when the members change.
func BalancerNetwork(db state.View, name string) string { return networkOf.Of(db, name) }

var networkOf = state.NewFamilyFact(func(db state.View, name string) string {
	if lb := db.LoadBalancer(name); lb != nil {
		return lb.NetworkID
	}
	return ""
})

// BalancersIn returns the names of a network's load balancers with a VIP.
func BalancersIn(db state.View, network string, vip netip.Addr) []string {
	return balancersIn.Of(db, key{network, vip})
}

var balancersIn = newIndex(func(db state.View, vip netip.Addr, add func(network, name string)) {
	for name := range db.LoadBalancersByVIP(vip) {
		add(networkOf.Of(db, name), name)
	}
})

// BalancersBehind is BalancersIn for all internal networks of a router.
func BalancersBehind(db state.View, router string, vip netip.Addr) []string {
	return balancersBehind.Of(db, key{router, vip})
}

var balancersBehind = newIndex(func(db state.View, vip netip.Addr, add func(router, name string)) {
	for name := range db.LoadBalancersByVIP(vip) {
		for r := range db.RoutersByInternal(networkOf.Of(db, name)) {
			add(r.Name, name)
		}
	}
})

// BalancersWithKnownMember returns the names of a network's load balancers whose status lists a member.
func BalancersWithKnownMember(db state.View, network string, member netip.Addr) []string {
	return balancersWithKnownMember.Of(db, key{network, member})
}

var balancersWithKnownMember = newIndex(func(db state.View, member netip.Addr, add func(network, name string)) {
	for name := range db.LoadBalancersByKnownMember(member) {
		add(networkOf.Of(db, name), name)
	}
})

// FloatingIPs returns the ids of a router's floating IPs with a fixed address.
func FloatingIPs(db state.View, router string, fixed netip.Addr) []string {
	return floatingIPs.Of(db, key{router, fixed})
}

var floatingIPs = newIndex(func(db state.View, fixed netip.Addr, add func(router, id string)) {
	for f := range db.FloatingIPsByFixed(fixed.String()) {
		add(f.RouterName, f.ID)
	}
})
