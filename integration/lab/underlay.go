package lab

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/integration/ovs"
	"kvnet/model"
)

// The host numbers of gw1 and w1. Later nodes follow them.
const (
	firstGateway = 3
	firstWorker  = 11
)

// ManagementIP returns the address of a host number in the management network.
func ManagementIP(f model.Family, number int) netip.Addr {
	return numbered(f, "192.0.2.", "2001:db8:f0::", number)
}

// DataIP returns the address of a host number in the network for tunnels.
func DataIP(f model.Family, number int) netip.Addr {
	return numbered(f, "10.0.0.", "2001:db8:f1::", number)
}

// DataPrefix returns the prefix of the network for tunnels.
func DataPrefix(f model.Family) netip.Prefix { return onLink(DataIP(f, 0)) }

func numbered(f model.Family, ipv4, ipv6 string, number int) netip.Addr {
	if f == model.IPv6 {
		return netip.MustParseAddr(fmt.Sprint(ipv6, number))
	}
	return netip.MustParseAddr(fmt.Sprint(ipv4, number))
}

func onLink(ip netip.Addr) netip.Prefix {
	if ip.Is6() {
		return netip.PrefixFrom(ip, 64)
	}
	return netip.PrefixFrom(ip, 24)
}

func bracketed(ip netip.Addr) string {
	if ip.Is6() {
		return "[" + ip.String() + "]"
	}
	return ip.String()
}

// withHostAddress adds a host's address. With IPv6 it also adds a link-local one, from which Linux probes its neighbours.
func withHostAddress(ip netip.Addr) []linkChange {
	changes := []linkChange{withAddress(onLink(ip).String())}
	if ip.Is6() {
		linkLocal := ip.As16()
		copy(linkLocal[:], []byte{0xfe, 0x80, 7: 0})
		changes = append(changes, withAddress(onLink(netip.AddrFrom16(linkLocal)).String()))
	}
	return changes
}

// DataInterface returns the interface of a bare host that has its data address.
func DataInterface() string {
	if ovs.InKernel() {
		return "eth0"
	}
	return "br-phy"
}

// HostNumber returns the end of a node's addresses.
func (b *Bare) HostNumber(node string) int {
	if i := slices.Index(b.Gateways, node); i >= 0 {
		return firstGateway + i
	}
	return firstWorker + slices.Index(b.Workers, node)
}

// AddDataAddresses gives all hosts a data address of the family that they were built without.
func (b *Bare) AddDataAddresses(ctx context.Context, f model.Family) error {
	for _, node := range slices.Concat(b.Gateways, b.Workers) {
		if err := configure(ctx, b.Node(node).NS, DataInterface(), withHostAddress(DataIP(f, b.HostNumber(node)))...); err != nil {
			return err
		}
	}
	return nil
}
