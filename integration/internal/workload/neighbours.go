package workload

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/probe"
)

// HostsPerCheck is how many addresses each check of SilentHosts uses up.
const HostsPerCheck = 10

// The stream to the dead host has 500 datagrams a second.
const (
	deadHostInterval = 20 * time.Millisecond
	deadHostBatch    = 10
)

type silentHosts struct {
	servedPath
	// The last addresses that have been used. A router remembers a dead host too.
	dead, last netip.Addr
}

func (s *silentHosts) check(ctx context.Context, _ time.Duration) (Counts, error) {
	c, err := s.newChannel(SilentHosts)
	if err != nil {
		return Counts{}, err
	}
	capture, err := probe.StartCapture(s.Servers[0], "eth0")
	if err != nil {
		return Counts{}, err
	}
	s.dead = s.dead.Prev()
	sendToDeadHost := func(d time.Duration) {
		for range d / deadHostInterval {
			tick(ctx, deadHostInterval)
			for range deadHostBatch {
				c.sendTo(netip.AddrPortFrom(s.dead, s.To.Port()), hello, datagramSize)
			}
		}
	}
	began := time.Now()
	sendToDeadHost(time.Second)
	for number := range HostsPerCheck {
		s.last = s.last.Next()
		c.sendTo(netip.AddrPortFrom(s.last, s.To.Port()), number, datagramSize)
		sendToDeadHost(2 * deadHostInterval)
	}
	within(ctx, lateArrival, func() bool { return c.atServer.count() >= HostsPerCheck })
	lookups := len(capture.Matching(s.looksUpDeadHost))
	took := time.Since(began)
	_, err = capture.Stop()

	if reached := HostsPerCheck - len(c.atServer.missing(0, HostsPerCheck)); reached < HostsPerCheck || c.atServer.count() > reached {
		err = errors.Join(err, fmt.Errorf("%d of %d hosts have got %d datagrams", reached, HostsPerCheck, c.atServer.count()))
	}
	if lookups == 0 || lookups > int(took.Seconds())+2 {
		err = errors.Join(err, fmt.Errorf("the dead host was looked up %d times in %.1f s", lookups, took.Seconds()))
	}
	return Counts{}, err
}

func (s *silentHosts) looksUpDeadHost(p gopacket.Packet) bool {
	var target []byte
	if arp, ok := p.Layer(layers.LayerTypeARP).(*layers.ARP); ok {
		target = arp.DstProtAddress
	}
	if solicitation, ok := p.Layer(layers.LayerTypeICMPv6NeighborSolicitation).(*layers.ICMPv6NeighborSolicitation); ok {
		target = solicitation.TargetAddress
	}
	address, _ := netip.AddrFromSlice(target)
	return address == s.dead
}
