package measure

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/cmd/benchovn/internal/report"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

// What one visit sends.
const (
	burstsOfVisit     = 8
	roundTripsOfVisit = 24
	segmentsOfBurst   = 60
	bytesOfBurst      = 512 << 10

	smallPayload = 100
	smallSegment = smallPayload + 12 // with TCP's timestamps
)

// smallPacketFactor multiplies the rounds of small packets on the kernel datapath.
const smallPacketFactor = 20

var (
	smallBurst = bulk(segmentsOfBurst * smallPayload)
	largeBurst = bulk(bytesOfBurst)
)

// visitService opens a connection, and returns the lower quartiles of n samples on it. Each visit has its own
// connection, so that the luck of one, such as its buffers' sizes, counts as noise.
func visitService(ctx context.Context, to service, dialer *net.Dialer, n int, take func(*connection) ([]float64, error)) ([]float64, error) {
	conn, err := to.dial(ctx, dialer)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	// The first request pays for upcalls and TCP's slow start.
	if _, err := take(conn); err != nil {
		return nil, err
	}
	return lowerQuartiles(n, func() ([]float64, error) { return take(conn) })
}

// compareSmallPackets measures how much longer a packet takes than over a bare veth pair. The kernel datapath forwards
// in the process that sends, so it has no CPU time of its own. Small segments give many packets for few system calls.
func (c *comparison) compareSmallPackets(ctx context.Context, p path, goal *report.Goal) (err error) {
	bare, err := c.bareService(ctx)
	if err != nil {
		return err
	}
	// Otherwise the segments would pass the switches as one packet.
	limitSegments := func(limit int) (err error) {
		for _, ns := range []*netns.NS{bare.client, c.sites[0].guest(p.from), c.sites[1].guest(p.from)} {
			err = errors.Join(err, ns.IP(ctx, "link", "set", "eth0", "gso_max_segs", strconv.Itoa(limit)))
		}
		return err
	}
	if err := limitSegments(1); err != nil {
		return err
	}
	const linuxDefault = 65535
	defer func() { err = errors.Join(err, limitSegments(linuxDefault)) }()

	send := func(ctx context.Context, to service) ([]float64, error) {
		return visitService(ctx, to, &net.Dialer{Control: useSmallSegments}, burstsOfVisit, timeSmallPacket)
	}
	rounds := c.Rounds
	if ovs.InKernel() { // a difference of two short times scatters the most, and its rounds are the cheapest
		rounds *= smallPacketFactor
	}
	return c.compare(ctx, rounds,
		func(ctx context.Context, s *site) ([]float64, error) { return send(ctx, s.serviceOf(p)) },
		func(ctx context.Context) ([]float64, error) { return send(ctx, bare) },
		row{name: "µs for a small packet", goal: goal})
}

// timeSmallPacket returns the microseconds of a burst for each of its packets, in both directions.
func timeSmallPacket(conn *connection) ([]float64, error) {
	before, err := countSegments(conn)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if err := conn.request(smallBurst); err != nil {
		return nil, err
	}
	elapsed := time.Since(began)
	after, err := countSegments(conn)
	return []float64{microseconds(elapsed) / float64(after-before)}, err
}

// compareRoundTrips measures a request of one byte, with the client's and the server's own time.
func (c *comparison) compareRoundTrips(ctx context.Context, p path) error {
	return c.compare(ctx, c.Rounds, func(ctx context.Context, s *site) ([]float64, error) {
		return visitService(ctx, s.serviceOf(p), new(net.Dialer), roundTripsOfVisit, func(conn *connection) ([]float64, error) {
			began := time.Now()
			err := conn.request(oneByte)
			return []float64{microseconds(time.Since(began))}, err
		})
	}, nil, row{name: "µs for a round trip"})
}

// compareTransfers measures a megabyte of TCP. Guests have offloads only on the kernel datapath, and the switches'
// CPU time includes forwarding only in userspace.
func (c *comparison) compareTransfers(ctx context.Context, p path, cpuGoal *report.Goal) error {
	rows := []row{{name: "TCP without offloads, ms/MB"}, {name: "switch CPU, ms/MB", goal: cpuGoal}}
	if ovs.InKernel() {
		rows = []row{{name: "TCP with offloads, ms/MB", goal: p.offloadedTCP}}
	}
	const megabytes = bytesOfBurst / 1e6
	return c.compare(ctx, c.Rounds, func(ctx context.Context, s *site) ([]float64, error) {
		return visitService(ctx, s.serviceOf(p), new(net.Dialer), burstsOfVisit, func(conn *connection) ([]float64, error) {
			elapsed, cpu, err := cost(s.allSwitches(), func() error { return conn.request(largeBurst) })
			return []float64{milliseconds(elapsed) / megabytes, milliseconds(cpu) / megabytes}, err
		})
	}, nil, rows...)
}

// bareService returns a client and a server without a switch between them. The first call creates them.
func (c *comparison) bareService(ctx context.Context) (service, error) {
	if c.bare.client != nil {
		return c.bare, nil
	}
	s := c.sites[1] // a baseline always serves IPv4
	client, err := s.AddNamespace(ctx, "bare-client")
	if err != nil {
		return service{}, err
	}
	server, err := s.AddNamespace(ctx, "bare-server")
	if err != nil {
		return service{}, err
	}
	ip := netip.MustParseAddr("198.51.100.2")
	c.bare = service{client: client, address: netip.AddrPortFrom(ip, backend.ServicePort), server: "bare"}
	return c.bare, errors.Join(
		lab.Veth(ctx, client, "eth0", server, "eth0"),
		client.IP(ctx, "addr", "add", ip.Prev().String()+"/24", "dev", "eth0"),
		server.IP(ctx, "addr", "add", ip.String()+"/24", "dev", "eth0"),
		s.serve(&lab.Host{NS: server, Name: c.bare.server}, c.bare.server))
}

func useSmallSegments(_, _ string, conn syscall.RawConn) error {
	var failure error
	err := conn.Control(func(fd uintptr) {
		failure = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, smallSegment)
	})
	return errors.Join(err, failure)
}

// countSegments returns how many segments a connection has sent and received.
func countSegments(conn *connection) (uint32, error) {
	raw, err := conn.tcp.SyscallConn()
	if err != nil {
		return 0, err
	}
	var info *unix.TCPInfo
	var failure error
	err = raw.Control(func(fd uintptr) { info, failure = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err := errors.Join(err, failure); err != nil {
		return 0, fmt.Errorf("count the segments to %s: %w", conn.address, err)
	}
	return info.Segs_out + info.Segs_in, nil
}
