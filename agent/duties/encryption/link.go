package encryption

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"kvnet/agent/host/filter"
	"kvnet/agentapi"
)

const linkName = filter.WireGuardName

// linkMTU admits every tunnel packet. One that is too large for the underlay is fragmented after encryption.
const linkMTU = 65000

// linkAddress is never used, but rp_filter drops all packets on a link without an address.
var linkAddress = netip.MustParseAddr("127.81.86.1")

// applyLink creates or repairs the link, its peers and its route.
func (d *Duty) applyLink(key wgtypes.Key, dataIP netip.Addr, e agentapi.Encryption) error {
	// A copy of a node's disk has its key. With one handshake it would attract the original's traffic.
	if routes, err := netlink.RouteGet(dataIP.AsSlice()); err != nil || len(routes) == 0 || routes[0].Type != unix.RTN_LOCAL {
		return fmt.Errorf("the host does not have the address %s; correct the node's dataIp", dataIP)
	}
	link, err := ensureLink()
	if err != nil {
		return err
	}
	if err = d.configureDevice(key, dataIP, e); err == nil {
		err = bringUp(link)
	}
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("UDP port %d is in use; stop what `ss -lunp sport = :%[1]d` shows, or change the servers' --wireguard-port", e.Port)
	}
	if err != nil {
		return fmt.Errorf("configure the link %s: %w", linkName, err)
	}
	return addRoute(link, dataIP)
}

func ensureLink() (netlink.Link, error) {
	link, err := netlink.LinkByName(linkName)
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = linkName
		link = &netlink.Wireguard{LinkAttrs: attrs}
		err = netlink.LinkAdd(link)
	}
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return nil, errors.New("the kernel lacks WireGuard; install the module wireguard")
	case err != nil:
		return nil, fmt.Errorf("create the link %s: %w", linkName, err)
	case link.Type() != "wireguard":
		return nil, fmt.Errorf("the host has a link %s of type %s; delete or rename it", linkName, link.Type())
	}
	return link, nil
}

func bringUp(link netlink.Link) error {
	if link.Attrs().MTU != linkMTU {
		if err := netlink.LinkSetMTU(link, linkMTU); err != nil {
			return fmt.Errorf("set its MTU: %w", err)
		}
	}
	address := &netlink.Addr{IPNet: netipx.AddrIPNet(linkAddress), Scope: unix.RT_SCOPE_HOST}
	if err := netlink.AddrAdd(link, address); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add its address: %w", err)
	}
	if err := loosenReversePathFilter(link); err != nil {
		return fmt.Errorf("set its rp_filter: %w", err)
	}
	if link.Attrs().Flags&net.FlagUp != 0 {
		return nil
	}
	return netlink.LinkSetUp(link)
}

// loosenReversePathFilter admits the peers, whose main route is the underlay. It uses netlink, because a pod's /proc/sys is read-only.
func loosenReversePathFilter(link netlink.Link) error {
	const (
		rpFilter = 8 // IPV4_DEVCONF_RP_FILTER
		loose    = 2
	)
	if text, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + linkName + "/rp_filter"); err == nil && strings.TrimSpace(string(text)) == fmt.Sprint(loose) {
		return nil
	}
	header := nl.NewIfInfomsg(unix.AF_UNSPEC)
	header.Index = int32(link.Attrs().Index)
	families := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	families.AddRtAttr(unix.AF_INET, nil).AddRtAttr(unix.IFLA_INET_CONF, nil).AddRtAttr(rpFilter, nl.Uint32Attr(loose))
	request := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	request.AddData(header)
	request.AddData(families)
	_, err := request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

func removeLink() (existed bool, err error) {
	link, err := netlink.LinkByName(linkName)
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing || err == nil && link.Type() != "wireguard" {
		return false, nil
	}
	if err == nil {
		err = netlink.LinkDel(link)
	}
	if err != nil {
		return false, fmt.Errorf("delete the link %s: %w", linkName, err)
	}
	return true, nil
}
