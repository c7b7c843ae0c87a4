// Package protected has the nodes' addresses, which no VM or router may use on an uplink that it shares with a host.
// A reader of Prefixes runs again for every new node, so prefer the other functions.
package protected

import (
	"net/netip"
	"sort"

	"go4.org/netipx"

	"kvnet/model"
	"kvnet/model/state"
)

// SharesUplink reports whether a node shares an uplink with its host.
func SharesUplink(db state.View, hostname string) bool { return sharesUplink.Of(db, hostname) }

var sharesUplink = state.NewFact(func(db state.View, hostname string) bool {
	st := db.NodeStatus(hostname)
	return st != nil && st.SharedUplink
})

// Prefixes returns the fewest prefixes that cover the addresses of all nodes, in order.
// They cover more than the sources that br-tun accepts: a node without tunnels needs its address too.
func Prefixes(db state.View, family model.Family) []netip.Prefix { return prefixes.Of(db, family) }

var prefixes = state.NewFact(func(db state.View, family model.Family) []netip.Prefix {
	var all netipx.IPSetBuilder
	for n := range db.Nodes() {
		for _, ip := range []netip.Addr{n.DataIP, n.ManagementIP} {
			if family.Has(ip) {
				all.Add(ip)
			}
		}
	}
	set, _ := all.IPSet() // fails only for invalid addresses
	return set.Prefixes()
})

// HasPrefixes reports whether any node has an address of a family.
func HasPrefixes(db state.View, family model.Family) bool { return hasPrefixes.Of(db, family) }

var hasPrefixes = state.NewFact(func(db state.View, family model.Family) bool { return len(Prefixes(db, family)) > 0 })

// PrefixOf returns the one of Prefixes that contains an address. It is invalid if no node has the address.
func PrefixOf(db state.View, ip netip.Addr) netip.Prefix { return prefixOf.Of(db, ip) }

var prefixOf = state.NewFact(func(db state.View, ip netip.Addr) netip.Prefix {
	all := Prefixes(db, model.FamilyOf(ip))
	next := sort.Search(len(all), func(i int) bool { return ip.Less(all[i].Addr()) })
	if next > 0 && all[next-1].Contains(ip) {
		return all[next-1]
	}
	return netip.Prefix{}
})
