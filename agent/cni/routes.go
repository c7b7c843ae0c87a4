package cni

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"kvnet/southbound/externalids"
)

// A pod responds through the interface that has the queried address. So each has a routing table, and a rule for its addresses.

const (
	// sourceRulePriority is the last before the main table, so that the rules of a service mesh go first.
	sourceRulePriority = 32765
	// sourceTables plus the index of an interface is the number of its table.
	sourceTables = 0x6b0000
	// routerMetric plus that index lets a later interface in a network win over a route to it.
	routerMetric = 2000

	policyRoutingHint = "The node's kernel needs CONFIG_IP_MULTIPLE_TABLES and CONFIG_IPV6_MULTIPLE_TABLES"
)

var ipFamilies = []int{netlink.FAMILY_V4, netlink.FAMILY_V6}

func tableOf(link netlink.Link) int { return sourceTables + link.Attrs().Index }

// prefixesInUse returns the subnets and next hops of the pod's interfaces.
func (s *sandbox) prefixesInUse() (prefixes []netip.Prefix, err error) {
	addresses, err := s.links.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the pod's addresses: %w", err)
	}
	for _, a := range addresses {
		if p, ok := netipx.FromStdIPNet(a.IPNet); ok {
			prefixes = append(prefixes, p)
		}
	}
	routes, err := s.links.RouteList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the pod's routes: %w", err)
	}
	for _, route := range routes {
		if ip, ok := netipx.FromStdIP(nextHopOf(route)); ok {
			prefixes = append(prefixes, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	return prefixes, nil
}

// nextHopOf returns the gateway of a route, or nil. A pod with a /32 has a host route to its gateway, which counts too.
func nextHopOf(route netlink.Route) net.IP {
	if route.Gw == nil && route.Dst != nil && route.Protocol != unix.RTPROT_KERNEL {
		if ones, bits := route.Dst.Mask.Size(); ones == bits {
			return route.Dst.IP
		}
	}
	return route.Gw
}

// avoidOverlaps refuses a network that overlaps another interface, and removes and returns such routes.
func (s *sandbox) avoidOverlaps(c *externalids.IPConfig) (omitted []string, err error) {
	inUse, err := s.prefixesInUse()
	if err != nil {
		return nil, err
	}
	for i, subnet := range c.Subnets {
		if at := slices.IndexFunc(inUse, subnet.Prefix.Overlaps); at >= 0 {
			return nil, errorf(types.ErrInvalidNetworkConfig, "network %s (%s) overlaps %s of another interface of the pod: use a prefix that overlaps neither the pod network nor the pod's other networks",
				c.Network, subnet.Prefix, inUse[at])
		}
		c.Subnets[i].Routes = nil
		for _, route := range subnet.Routes {
			if slices.ContainsFunc(inUse, route.Overlaps) {
				omitted = append(omitted, route.String())
			} else {
				c.Subnets[i].Routes = append(c.Subnets[i].Routes, route)
			}
		}
	}
	return omitted, nil
}

// hasIPv6DefaultRoute reports whether the main table has one, on an interface with a source address for it.
func (s *sandbox) hasIPv6DefaultRoute() (bool, error) {
	routes, err := s.links.RouteList(nil, netlink.FAMILY_V6)
	if err != nil {
		return false, err
	}
	addresses, err := s.links.AddrList(nil, netlink.FAMILY_V6)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(routes, func(route netlink.Route) bool {
		isSource := func(a netlink.Addr) bool { return a.LinkIndex == route.LinkIndex && a.IP.IsGlobalUnicast() }
		return isDefault(route) && route.Type == unix.RTN_UNICAST && slices.ContainsFunc(addresses, isSource)
	}), nil
}

func isDefault(route netlink.Route) bool {
	if route.Dst == nil {
		return true
	}
	ones, _ := route.Dst.Mask.Size()
	return ones == 0
}

// mayRespondViaGateway reports whether the table of an interface gets a default route. When the main table has no
// route, Linux chooses an IPv6 source address and looks again. Another team's Router would then get the pod's own connections.
func (s *sandbox) mayRespondViaGateway(subnet externalids.Subnet, isGuest bool) (bool, error) {
	if !isGuest || subnet.Address.Is4() {
		return true, nil
	}
	return s.hasIPv6DefaultRoute()
}

// addRoutes adds those of an address that the interface has. isGuest says that the network is another team's.
func (s *sandbox) addRoutes(link netlink.Link, subnet externalids.Subnet, isGuest bool) error {
	withDefault, err := s.mayRespondViaGateway(subnet, isGuest)
	if err != nil {
		return err
	}
	index := link.Attrs().Index
	gateway := subnet.Gateway.AsSlice()
	routes := []netlink.Route{
		{LinkIndex: index, Table: tableOf(link), Dst: netipx.PrefixIPNet(subnet.Prefix), Scope: netlink.SCOPE_LINK},
	}
	if withDefault {
		routes = append(routes, netlink.Route{LinkIndex: index, Table: tableOf(link), Gw: gateway})
	}
	for _, p := range subnet.Routes {
		routes = append(routes, netlink.Route{LinkIndex: index, Dst: netipx.PrefixIPNet(p), Gw: gateway, Priority: routerMetric + index})
	}
	for _, route := range routes {
		if err := s.links.RouteAdd(&route); err != nil {
			return err
		}
	}
	return s.addSourceRule(link, subnet.Address)
}

func (s *sandbox) addSourceRule(link netlink.Link, source netip.Addr) error {
	rule := netlink.NewRule()
	rule.Priority = sourceRulePriority
	rule.Table = tableOf(link)
	rule.Src = netipx.AddrIPNet(source)
	return unlessExists(s.links.RuleAdd(rule))
}

func unlessExists(err error) error {
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	return err
}

// pinPodNetwork keeps the present routes for the addresses of podLink. Otherwise a network that covers the node's address
// would get the responses to the kubelet's probes.
func (s *sandbox) pinPodNetwork() error {
	link, err := s.links.LinkByName(podLink)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	} else if err != nil {
		return err
	}
	addresses, err := s.links.AddrList(link, netlink.FAMILY_ALL)
	if err != nil {
		return err
	}
	for _, a := range addresses {
		ip, _ := netipx.FromStdIP(a.IP)
		if !ip.IsGlobalUnicast() {
			continue
		}
		if err := errors.Join(s.copyRoutes(link, nl.GetIPFamily(a.IP)), s.addSourceRule(link, ip)); err != nil {
			return err
		}
	}
	return nil
}

// copyRoutes copies those of an interface from the main table into its own.
func (s *sandbox) copyRoutes(link netlink.Link, family int) error {
	routes, err := s.links.RouteList(link, family)
	if err != nil {
		return err
	}
	// For its default-route, Multus has deleted this interface's before it calls the plugin. Another route may show the gateway.
	hasDefault := slices.ContainsFunc(routes, isDefault)
	if at := slices.IndexFunc(routes, func(r netlink.Route) bool { return nextHopOf(r) != nil }); at >= 0 && !hasDefault {
		routes = append(routes, netlink.Route{LinkIndex: link.Attrs().Index, Gw: nextHopOf(routes[at]), Flags: routes[at].Flags})
	}
	slices.SortStableFunc(routes, func(a, b netlink.Route) int { return cmp.Compare(len(a.Gw), len(b.Gw)) }) // a gateway needs a route first
	for _, route := range routes {
		route.Table = tableOf(link)
		route.Flags &= unix.RTNH_F_ONLINK // the others are states
		if err := unlessExists(s.links.RouteAdd(&route)); err != nil {
			return err
		}
	}
	return nil
}

// removeSourceRules removes those whose interfaces are gone.
func (s *sandbox) removeSourceRules() error {
	var errs []error
	for _, family := range ipFamilies {
		rules, err := s.links.RuleList(family)
		errs = append(errs, err)
		for _, rule := range rules {
			if rule.Priority != sourceRulePriority || rule.Table <= sourceTables {
				continue
			}
			if _, err := s.links.LinkByIndex(rule.Table - sourceTables); errors.As(err, new(netlink.LinkNotFoundError)) {
				errs = append(errs, s.links.RuleDel(&rule))
			}
		}
	}
	return errors.Join(errs...)
}
