package measure

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
)

// The kernel datapath forwards in the process that sends. So on a machine with one processor, its cost is how much
// longer a transfer takes than over a bare veth pair. Small segments give many packets for few system calls.

const (
	packetTime   = "µs for a small packet"
	smallSegment = 112 // bytes, with TCP's options
	bareServer   = "bare"
)

var bareServerIP = netip.MustParseAddr("198.51.100.2")

// barePair is a client and a server without a switch between them.
type barePair struct{ client, server *netns.NS }

func (s *site) addBarePair(ctx context.Context) (p barePair, err error) {
	if p.client, err = s.AddNamespace(ctx, "bare-client"); err != nil {
		return p, err
	}
	if p.server, err = s.AddNamespace(ctx, "bare-server"); err != nil {
		return p, err
	}
	return p, errors.Join(
		lab.Veth(ctx, p.client, "eth0", p.server, "eth0"),
		p.client.IP(ctx, "addr", "add", bareServerIP.Prev().String()+"/24", "dev", "eth0"),
		p.server.IP(ctx, "addr", "add", bareServerIP.String()+"/24", "dev", "eth0"),
		s.serve(&lab.Host{NS: p.server, Name: bareServer}, bareServer))
}

// timePackets samples the time that all hosts together spend on a packet of a path.
func (c *comparison) timePackets(p path) sampler {
	return func(ctx context.Context, s *site, _ int) ([]float64, error) {
		var servers []*netns.NS
		for _, h := range s.servers(p.server) {
			servers = append(servers, h.NS)
		}
		bare, err := c.timePacket(ctx, c.bare.client, bareServerIP, bareServer, c.bare.server)
		if err != nil {
			return nil, err
		}
		switched, err := c.timePacket(ctx, s.guest(p.from), p.to, p.server, servers...)
		return []float64{switched - bare}, err
	}
}

// timePacket returns the microseconds of a transfer for each packet that its ends have sent.
func (c *comparison) timePacket(ctx context.Context, client *netns.NS, to netip.Addr, name string, servers ...*netns.NS) (float64, error) {
	sent := func() (sum float64, err error) {
		for _, ns := range append(servers, client) {
			n, err := packetsSent(ns)
			if err != nil {
				return 0, err
			}
			sum += n
		}
		return sum, nil
	}
	// Otherwise the segments would pass the switches as one packet.
	if err := client.IP(ctx, "link", "set", "eth0", "gso_max_segs", "1"); err != nil {
		return 0, err
	}
	before, err := sent()
	if err != nil {
		return 0, err
	}
	began := time.Now()
	dialer := &net.Dialer{Control: useSmallSegments}
	if err := exchange(ctx, client, dialer, netip.AddrPortFrom(to, backend.ServicePort), name, bulk(c.Megabytes*1e6)); err != nil {
		return 0, err
	}
	elapsed := time.Since(began)
	after, err := sent()
	return float64(elapsed.Microseconds()) / (after - before), err
}

func useSmallSegments(_, _ string, conn syscall.RawConn) error {
	var failure error
	err := conn.Control(func(fd uintptr) {
		failure = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, smallSegment)
	})
	return errors.Join(err, failure)
}
