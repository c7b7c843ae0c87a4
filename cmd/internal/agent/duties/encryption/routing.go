package encryption

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

const (
	routingTable = 8186
	// rulePriority precedes the rules of pod networks.
	rulePriority = 8
	// routingProtocol keeps systemd-networkd from deleting the routes and rules as foreign ones.
	routingProtocol = unix.RTPROT_KERNEL
)

func defaultRoute() *netlink.Route {
	return &netlink.Route{Dst: netipx.PrefixIPNet(netip.PrefixFrom(netip.IPv4Unspecified(), 0)), Table: routingTable, Protocol: routingProtocol}
}

// blackhole takes the packets while the link is down or missing.
func blackhole() *netlink.Route {
	route := defaultRoute()
	route.Type = unix.RTN_BLACKHOLE
	route.Priority = 1000
	return route
}

// addRoute also sends the packets for unknown peers to the link, which drops them.
func addRoute(link netlink.Link, dataIP netip.Addr) error {
	route := defaultRoute()
	route.LinkIndex = link.Attrs().Index
	route.Scope = netlink.SCOPE_LINK
	route.Src = dataIP.AsSlice()
	if err := netlink.RouteReplace(route); err != nil { // the kernel ignores an equal one
		return fmt.Errorf("add the route to %s: %w", linkName, err)
	}
	return nil
}

// ruleFor selects the host's own packets to a UDP port, and none that it forwards.
func ruleFor(port uint16) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Priority = rulePriority
	rule.IifName = "lo"
	rule.IPProto = unix.IPPROTO_UDP
	rule.Dport = netlink.NewRulePortRange(port, port)
	rule.Table = routingTable
	rule.Protocol = routingProtocol
	return rule
}

func routedPorts() (ports []uint16, err error) {
	rules, err := netlink.RuleList(netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list the routing rules: %w", err)
	}
	for _, r := range rules {
		if r.Table == routingTable && r.Priority == rulePriority && r.Protocol == routingProtocol && r.Dport != nil {
			ports = append(ports, r.Dport.Start)
		}
	}
	return ports, nil
}

func addRules(ports []uint16) error {
	// This comes first, because a kernel without policy routing would put the blackhole into its main table.
	routed, err := routedPorts()
	if err != nil {
		return err
	}
	if err := netlink.RouteReplace(blackhole()); err != nil {
		return fmt.Errorf("add a blackhole to routing table %d: %w", routingTable, err)
	}
	for _, port := range ports {
		if slices.Contains(routed, port) {
			continue
		}
		if err := netlink.RuleAdd(ruleFor(port)); err != nil {
			return fmt.Errorf("add the routing rule for UDP port %d: %w", port, err)
		}
	}
	return nil
}

func removeRulesExcept(ports []uint16) error {
	routed, err := routedPorts()
	for _, port := range routed {
		if slices.Contains(ports, port) {
			continue
		}
		if err := netlink.RuleDel(ruleFor(port)); err != nil {
			return fmt.Errorf("delete the routing rule for UDP port %d: %w", port, err)
		}
	}
	return err
}

// removeRouting leaves the route that goes with the link.
func removeRouting() error {
	err := removeRulesExcept(nil)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) {
		return nil // the kernel has no policy routing
	}
	if err != nil {
		return err
	}
	if err := netlink.RouteDel(blackhole()); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("delete the blackhole of routing table %d: %w", routingTable, err)
	}
	return nil
}
