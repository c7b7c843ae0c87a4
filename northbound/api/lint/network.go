package lint

import (
	"net/netip"
	"slices"

	"kvnet/model"
)

func zeroLengthCIDR(n *model.Network) (out Findings) {
	if n.Prefix().Bits() == 0 {
		out.Add("{cidr} %s has length 0, which puts every address into the network: write its length", n.Prefix())
	}
	return out
}

// idleHostRoutes warns of routes that guests do not get, or cannot use.
func idleHostRoutes(n *model.Network) (out Findings) {
	for i, r := range n.HostRoutes {
		switch {
		case isIPv6(r.Destination):
		case !n.ServesDHCP():
			return append(out, Found("{hostRoutes[%d]} has no effect: {dhcp} is false", i)...)
		case r.Nexthop.Is4() && !r.Nexthop.IsUnspecified() && !isOnLink(n, r.Nexthop):
			out.Add("{hostRoutes[%d].nexthop} %s is outside of {cidr} %s, so guests ignore the route: name a host of the network", i, r.Nexthop, n.Prefix())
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

// The MTUs that carry IPv4 (RFC 791).
const minMTU, maxMTU = 68, 65535

// unusableMTU warns of an MTU that cannot carry IPv4.
func unusableMTU(n *model.Network) Findings {
	if n.MTU > 0 && n.MTU < minMTU || n.MTU > maxMTU {
		return Found("{mtu} %d cannot work: IPv4 needs %d to %d", n.MTU, minMTU, maxMTU)
	}
	return nil
}
