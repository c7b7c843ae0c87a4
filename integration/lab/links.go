package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	nshandle "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"kvnet/integration/netns"
)

// linkChange changes an interface of the calling thread's namespace. Labs use netlink, because a process of ip(8) for
// each change would take up to a quarter of a test's CPU time.
type linkChange func(netlink.Link) error

// configure applies changes to an interface, in order.
func configure(ctx context.Context, ns *netns.NS, name string, changes ...linkChange) error {
	err := ns.Do(func() error {
		if err := ctx.Err(); err != nil {
			return err
		}
		link, err := netlink.LinkByName(name)
		if err != nil {
			return err
		}
		for _, change := range changes {
			if err := change(link); err != nil {
				return err
			}
		}
		return nil
	})
	return describe(err, "configure %s in %s", name, ns.Name)
}

// describe says what was being done, if it has failed.
func describe(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), err)
}

func linkNamed(name string) netlink.LinkAttrs {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	return attrs
}

func addVeth(a *netns.NS, nameA string, b *netns.NS, nameB string) error {
	peer, err := nshandle.GetFromName(b.Name)
	if err != nil {
		return fmt.Errorf("open namespace %s: %w", b.Name, err)
	}
	defer peer.Close()
	veth := netlink.NewVeth(linkNamed(nameA))
	veth.PeerName = nameB
	veth.PeerNamespace = netlink.NsFd(peer)
	err = a.Do(func() error { return netlink.LinkAdd(veth) })
	return describe(err, "add veth %s in %s with peer %s in %s", nameA, a.Name, nameB, b.Name)
}

func addLinuxBridge(ctx context.Context, ns *netns.NS, name string) error {
	// A bridge that snoops sends IGMP and MLD reports during its first second, which a capture would take for a leak.
	bridge := &netlink.Bridge{LinkAttrs: linkNamed(name), MulticastSnooping: new(false)}
	if err := ns.Do(func() error { return netlink.LinkAdd(bridge) }); err != nil {
		return fmt.Errorf("add bridge %s in %s: %w", name, ns.Name, err)
	}
	return configure(ctx, ns, name, withoutLinkLocal, netlink.LinkSetUp)
}

func withoutLinkLocal(link netlink.Link) error {
	return describe(netlink.LinkSetIP6AddrGenMode(link, nl.IN6_ADDR_GEN_MODE_NONE), "turn off the link-local address")
}

func withMAC(text string) linkChange {
	return func(link netlink.Link) error {
		mac, err := net.ParseMAC(text)
		if err != nil {
			return err
		}
		return describe(netlink.LinkSetHardwareAddr(link, mac), "set MAC %s", mac)
	}
}

func withMTU(mtu int) linkChange {
	return func(link netlink.Link) error { return describe(netlink.LinkSetMTU(link, mtu), "set MTU %d", mtu) }
}

func withMaster(bridge string) linkChange {
	return func(link netlink.Link) error {
		master, err := netlink.LinkByName(bridge)
		if err == nil {
			err = netlink.LinkSetMaster(link, master)
		}
		return describe(err, "join bridge %s", bridge)
	}
}

// withAddress adds an address as ip(8) does: the prefix length is optional, and no broadcast address is derived.
// An IPv6 address can be used at once.
func withAddress(text string) linkChange {
	if ip, err := netip.ParseAddr(text); err == nil {
		text = netip.PrefixFrom(ip, ip.BitLen()).String()
	}
	return func(link netlink.Link) error {
		prefix, err := netlink.ParseIPNet(text)
		if err != nil {
			return err
		}
		address := &netlink.Addr{IPNet: prefix, Broadcast: net.IPv4zero}
		if prefix.IP.To4() == nil {
			address = &netlink.Addr{IPNet: prefix, Flags: unix.IFA_F_NODAD}
		}
		return describe(netlink.AddrAdd(link, address), "add address %s", text)
	}
}

func withDefaultRoute(gateway string) linkChange {
	return func(link netlink.Link) error {
		route := &netlink.Route{LinkIndex: link.Attrs().Index, Gw: net.ParseIP(gateway)}
		return describe(netlink.RouteAdd(route), "add a default route via %s", gateway)
	}
}

// addressing returns the changes that give a host's interface its address and its default route.
func (c HostConfig) addressing() []linkChange {
	var changes []linkChange
	if c.Address != "" {
		changes = append(changes, withAddress(c.Address))
	}
	if c.Gateway != "" {
		changes = append(changes, withDefaultRoute(c.Gateway))
	}
	return changes
}
