package encryption

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

const (
	routingTable = 8186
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
