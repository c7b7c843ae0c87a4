package handlers

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"kvnet/model/state"
)

// ProtectedPrefixes returns the fewest prefixes that cover the IPv4 addresses of all nodes, if a node
// shares an uplink with its host. Switches accept tunnel packets from these addresses, so the node's
// VMs and routers must not use them there.
func ProtectedPrefixes(db state.View, hostname string) []netip.Prefix {
	if !sharesUplink.Of(db, hostname) {
		return nil
	}
	return nodePrefixes.Of(db, struct{}{})
}

// IsProtected reports whether an address is in ProtectedPrefixes.
func IsProtected(db state.View, hostname string, ip netip.Addr) bool {
	return slices.ContainsFunc(ProtectedPrefixes(db, hostname), func(p netip.Prefix) bool { return p.Contains(ip) })
}

var sharesUplink = state.NewFact(func(db state.View, hostname string) bool {
	st := db.NodeStatus(hostname)
	return st != nil && st.SharedUplink
})

var nodePrefixes = state.NewFact(func(db state.View, _ struct{}) []netip.Prefix {
	var all netipx.IPSetBuilder
	for n := range db.Nodes() {
		for _, ip := range []netip.Addr{n.DataIP, n.ManagementIP} {
			if ip.Is4() {
				all.Add(ip)
			}
		}
	}
	set, _ := all.IPSet() // fails only for invalid addresses
	return set.Prefixes()
})
