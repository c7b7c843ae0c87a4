package lab

import (
	"context"

	"kvnet/integration/netns"
	"kvnet/model"
)

// AddLeaf adds a switch of a fabric, which is not a node, to the management and tunnel networks, with the IPv4 addresses of a host number.
func (b *Bare) AddLeaf(ctx context.Context, name string, number int) (*netns.NS, error) {
	ns, err := b.AddServer(ctx, name, ManagementIP(model.IPv4, number).String())
	if err != nil {
		return nil, err
	}
	if err := b.attach(ctx, ns, name, netData, netData); err != nil {
		return nil, err
	}
	// The userspace datapath would pass unfinished checksums and segments on to a guest.
	if err := ns.DisableOffloads(netData); err != nil {
		return nil, err
	}
	return ns, configure(ctx, ns, netData, withHostAddress(DataIP(model.IPv4, number))...)
}

// AddBridgedHost makes a host, and plugs it into a Linux bridge of a namespace.
func (l *Lab) AddBridgedHost(ctx context.Context, at *netns.NS, bridge string, c HostConfig) (*Host, error) {
	h, err := l.newHost(ctx, at, c)
	if err != nil {
		return nil, err
	}
	return h, configure(ctx, at, h.Tap, withMaster(bridge))
}
