package lint

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
)

// networkSlips warns of a network's values that guests do not get, or cannot use.
func networkSlips(n *model.Network) (out []string) {
	if n.Prefix().Bits() == 0 {
		out = append(out, fmt.Sprintf("cidr %s has length 0, which puts every address into the network: write its length", n.Prefix()))
	}
	for i, r := range n.HostRoutes {
		switch {
		case isIPv6(r.Destination):
		case !n.ServesDHCP():
			return append(out, fmt.Sprintf("hostRoutes[%d] has no effect: dhcp is false", i))
		case r.Nexthop.Is4() && !r.Nexthop.IsUnspecified() && !isOnLink(n, r.Nexthop):
			out = append(out, fmt.Sprintf("hostRoutes[%d].nexthop %s is outside of cidr %s, so guests ignore the route: name a host of the network", i, r.Nexthop, n.Prefix()))
		}
	}
	return out
}

// isOnLink reports whether guests reach an address without a router. A route via 0.0.0.0 says so too (RFC 3442).
func isOnLink(n *model.Network, ip netip.Addr) bool {
	return ip == n.GatewayIP || n.Prefix().Contains(ip) || slices.ContainsFunc(n.HostRoutes, func(r model.HostRoute) bool {
		return r.Nexthop.IsUnspecified() && r.Destination.Contains(ip)
	})
}
