package lab

import (
	"context"
	"fmt"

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
	if err := addLinuxBridge(ctx, b.fabric, segment); err != nil {
		return fmt.Errorf("add segment %s: %w", segment, err)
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

// SegmentPort returns the interface that receives every frame that a node sends to a segment.
func (b *Bare) SegmentPort(node, segment string) (ns *netns.NS, intf string) {
	return b.fabric, node + "-" + segment
}
