package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kvnet/integration/netns"
)

// Segments that every lab of bare hosts has.
const (
	SegmentManagement = netManagement
	SegmentProvider   = netLAN // physical network "flt"
	SegmentExternal   = netWAN // physical network "external"
)

// AddSegment adds an Ethernet segment, and connects the interface intf of each node to it.
func (b *Bare) AddSegment(ctx context.Context, segment, intf string, nodes ...string) error {
	for _, args := range [][]string{{"link", "add", segment, "type", "bridge"}, {"link", "set", segment, "addrgenmode", "none"}, {"link", "set", segment, "up"}} {
		if err := b.fabric.IP(ctx, args...); err != nil {
			return fmt.Errorf("add segment %s: %w", segment, err)
		}
	}
	for _, node := range nodes {
		if err := b.attach(ctx, b.Node(node).NS, node, intf, segment); err != nil {
			return err
		}
	}
	return nil
}

// AddSegmentHost connects a new host to a segment.
func (b *Bare) AddSegmentHost(ctx context.Context, segment string, c HostConfig) (*Host, error) {
	return b.addOutside(ctx, segment, c)
}

// SetUnderlayMTU sets the MTU of all links that carry tunnels.
func (b *Bare) SetUnderlayMTU(ctx context.Context, mtu int) error {
	size := strconv.Itoa(mtu)
	for _, name := range slices.Concat(b.Gateways, b.Workers) {
		fabric, port := b.SegmentPort(name, SegmentTunnels)
		if err := errors.Join(fabric.IP(ctx, "link", "set", port, "mtu", size), b.Node(name).NS.IP(ctx, "link", "set", "eth0", "mtu", size)); err != nil {
			return err
		}
	}
	return nil
}

// SegmentPort returns the interface that receives every frame that a node sends to a segment.
func (b *Bare) SegmentPort(node, segment string) (ns *netns.NS, intf string) {
	return b.fabric, node + "-" + segment
}
