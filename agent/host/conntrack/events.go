package conntrack

import (
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	// eventBuffer holds about 10,000 events.
	eventBuffer = 8 << 20
	// maxFilteredZones keeps a filter within the memory that older kernels allow a socket.
	maxFilteredZones = 250
)

// ErrEventsLost says that the kernel has dropped events. Later ones still arrive.
var ErrEventsLost = errors.New("conntrack events were lost")

// Events are the kernel's reports of new connections.
type Events struct{ conn *netlink.Conn }

// OpenEvents returns Events that are silent until Watch.
func OpenEvents() (*Events, error) {
	if enabled, err := readSysctl("nf_conntrack_events"); err == nil && enabled == 0 {
		return nil, errors.New("the sysctl net.netfilter.nf_conntrack_events is 0; set it to 1")
	}
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, fmt.Errorf("open a socket for conntrack events: %w", err)
	}
	if err := conn.SetReadBuffer(eventBuffer); err != nil {
		return nil, errors.Join(fmt.Errorf("set the buffer for conntrack events: %w", err), conn.Close())
	}
	return &Events{conn}, nil
}

// Close also ends a call of Next.
func (e *Events) Close() { _ = e.conn.Close() }

// Watch replaces the zones, which are sorted and not empty. With very many, events of other zones arrive too.
func (e *Events) Watch(zones []uint16) error {
	filter, err := bpf.Assemble(zoneFilter(zones))
	if err == nil {
		err = e.conn.SetBPF(filter)
	}
	if err == nil {
		err = e.conn.JoinGroup(unix.NFNLGRP_CONNTRACK_NEW)
	}
	if err != nil {
		return fmt.Errorf("subscribe to conntrack events: %w", err)
	}
	return nil
}

// zoneFilter drops the events of other zones in the kernel, where they can neither fill the buffer nor wake the agent.
func zoneFilter(zones []uint16) []bpf.Instruction {
	drop := bpf.RetConstant{}
	accept := bpf.RetConstant{Val: 1<<32 - 1}
	program := []bpf.Instruction{
		bpf.LoadConstant{Dst: bpf.RegA, Val: unix.SizeofNlMsghdr + nl.SizeofNfgenmsg},
		bpf.LoadConstant{Dst: bpf.RegX, Val: nl.CTA_ZONE},
		bpf.LoadExtension{Num: bpf.ExtNetlinkAttr}, // the offset of attribute X after offset A, or 0
		bpf.JumpIf{Cond: bpf.JumpEqual, SkipFalse: 1},
		drop,
		bpf.TAX{},
		bpf.LoadIndirect{Off: unix.SizeofNlAttr, Size: 2},
	}
	if len(zones) > maxFilteredZones {
		return append(program, bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: uint32(zones[len(zones)-1]), SkipFalse: 1}, drop, accept)
	}
	for i, zone := range zones {
		program = append(program, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(zone), SkipTrue: uint8(len(zones) - i)})
	}
	return append(program, drop, accept)
}

// Next waits for events, and calls f for those that are translations.
func (e *Events) Next(f func(Translation)) error {
	messages, err := e.conn.Receive()
	if errors.Is(err, unix.ENOBUFS) {
		return ErrEventsLost
	}
	if err != nil {
		return fmt.Errorf("read conntrack events: %w", err)
	}
	for _, m := range messages {
		if t, ok := parseEntry(m.Data).translation(); ok {
			f(t)
		}
	}
	return nil
}
