// Package nic gives a network namespace an interface that moves between links and keeps its connections, as that of a
// VM does in a live migration.
package nic

import (
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// NIC is a kernel bridge. The link in use is one of its ports.
type NIC struct {
	ns         *netns.NS
	name, link string
}

// Add makes a NIC that uses no link yet.
func Add(ctx context.Context, ns *netns.NS, name, mac string) (*NIC, error) {
	// Without a port that stays, the bridge would lose its carrier during a move, and the kernel forget its neighbours.
	// That port's other end must not respond to ARP for the NIC's address, since it has another MAC.
	return &NIC{ns: ns, name: name}, ns.Batch(ctx, fmt.Sprintf(`link add %[1]s address %[2]s type bridge mcast_snooping 0
		link set %[1]s addrgenmode none
		link set %[1]s up
		link add %[1]s-stays type veth peer name %[1]s-end
		link set %[1]s-end addrgenmode none
		link set %[1]s-end arp off up
		link set %[1]s-stays master %[1]s up
`, name, mac))
}

// Remove deletes the NIC, but not its link.
func (n *NIC) Remove(ctx context.Context) error {
	return n.ns.Batch(ctx, fmt.Sprintf("link del %[1]s\nlink del %[1]s-stays\n", n.name))
}

// Use moves the NIC to a link of its namespace. It is away for less than a millisecond.
func (n *NIC) Use(ctx context.Context, link string) error {
	move := fmt.Sprintf("link set %s master %s\n", link, n.name)
	if n.link != "" {
		move = fmt.Sprintf("link set %s nomaster\n", n.link) + move
	}
	n.link = link
	return n.ns.Batch(ctx, move)
}

// RemoveLink deletes a link of the namespace. If the NIC has used it, it uses none then.
func (n *NIC) RemoveLink(ctx context.Context, link string) error {
	if n.link == link {
		n.link = ""
	}
	return n.ns.IP(ctx, "link", "del", link)
}

// Announce sends the RARP request with which a hypervisor announces a VM.
func Announce(ns *netns.NS, link, mac string) error {
	const reverseRequest = "8035" + "0001080006040003"
	return send(ns, link, "ffffffffffff"+mac+reverseRequest+mac+"00000000"+mac+"00000000")
}

// Solicit sends the neighbour solicitation with which a kernel checks its new link-local address.
func Solicit(ns *netns.NS, link, mac string) error {
	const (
		address   = "fe800000000000000000000000000031"
		ipv6      = "86dd" + "6000000000183aff" + "00000000000000000000000000000000" + "ff0200000000000000000001ff000031"
		solicited = "8700000000000000" + address // without a checksum: it is for switches only
	)
	return send(ns, link, "3333ff000031"+mac+ipv6+solicited)
}

func send(ns *netns.NS, link, frame string) error {
	b, err := hex.DecodeString(strings.ReplaceAll(frame, ":", ""))
	if err != nil {
		return err
	}
	return probe.SendFrame(ns, link, b)
}
