package workload

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/gopacket/gopacket/layers"
	"golang.org/x/sys/unix"
)

// A datagram has the header of an echo request, which UDP ignores, then the id of its channel and its number.
const (
	idOffset     = 8
	numberOffset = 12
	datagramSize = 16
	// hello is the number of the datagrams that open a channel.
	hello = math.MaxInt32
)

// channel carries numbered datagrams between a client's socket and a server, and records their arrivals. It ignores errors
// of sending, which show as loss.
type channel struct {
	id                 uint32
	kind               Kind
	to                 netip.AddrPort
	client             *net.UDPConn
	atClient, atServer arrivals

	mu    sync.Mutex
	reply func([]byte) // sends to where the client's last datagram came from
}

// arrivals has the times at which each number has arrived at one end.
type arrivals struct {
	mu    sync.Mutex
	times map[int][]time.Time
	total int // without hello
}

func (a *arrivals) add(number int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.times == nil {
		a.times = map[int][]time.Time{}
	}
	a.times[number] = append(a.times[number], time.Now())
	if number != hello {
		a.total++
	}
}

func (a *arrivals) of(number int) []time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.times[number]
}

func (a *arrivals) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.total
}

// missing returns the numbers from first to before end that have not arrived.
func (a *arrivals) missing(first, end int) (numbers []int) {
	for number := first; number < end; number++ {
		if len(a.of(number)) == 0 {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

func (p servedPath) newChannel(kind Kind) (*channel, error) {
	c := &channel{id: lastID.Add(1), kind: kind, to: p.To}
	if err := p.Client.Do(func() (err error) {
		if kind == Ping {
			c.client, err = listenPing(p.To, uint16(c.id))
		} else {
			c.client, err = net.ListenUDP(byFamily(p.To, "udp4", "udp6"), nil)
		}
		return err
	}); err != nil {
		return nil, err
	}
	s := p.services
	s.own(c.client)
	s.readers.Go(c.readResponses)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.channels[c.id] = c
	return c, nil
}

// listenPing opens an ICMP socket for which the kernel computes checksums and selects the replies.
func listenPing(to netip.AddrPort, id uint16) (*net.UDPConn, error) {
	if err := os.WriteFile("/proc/sys/net/ipv4/ping_group_range", fmt.Appendf(nil, "%d %[1]d", os.Getegid()), 0o600); err != nil {
		return nil, err
	}
	fd, err := unix.Socket(byFamily(to, unix.AF_INET, unix.AF_INET6), unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, byFamily(to, unix.IPPROTO_ICMP, unix.IPPROTO_ICMPV6))
	if err != nil {
		return nil, fmt.Errorf("open an ICMP socket: %w", err)
	}
	file := os.NewFile(uintptr(fd), "ping")
	defer file.Close()
	// The kernel may give two VMs the same id, which SNAT would have to remap. Package probe uses the low ones.
	port := int(id | 0x8000)
	if err := unix.Bind(fd, byFamily[unix.Sockaddr](to, &unix.SockaddrInet4{Port: port}, &unix.SockaddrInet6{Port: port})); err != nil {
		return nil, fmt.Errorf("bind an ICMP socket: %w", err)
	}
	conn, err := net.FilePacketConn(file)
	if err != nil {
		return nil, err
	}
	return conn.(*net.UDPConn), nil
}

func (c *channel) datagram(number, size int) []byte {
	b := make([]byte, size)
	b[0] = byFamily[byte](c.to, layers.ICMPv4TypeEchoRequest, layers.ICMPv6TypeEchoRequest)
	binary.BigEndian.PutUint32(b[idOffset:], c.id)
	binary.BigEndian.PutUint32(b[numberOffset:], uint32(number))
	return b
}

func parseDatagram(b []byte) (id uint32, number int) {
	if len(b) < datagramSize {
		return 0, 0
	}
	return binary.BigEndian.Uint32(b[idOffset:]), int(binary.BigEndian.Uint32(b[numberOffset:]))
}

func (c *channel) sendTo(to netip.AddrPort, number, size int) {
	_, _ = c.client.WriteToUDPAddrPort(c.datagram(number, size), to)
}

func (c *channel) sendToServer(number int) { c.sendTo(c.to, number, datagramSize) }

// sendToClient needs an earlier datagram from the client.
func (c *channel) sendToClient(number int) {
	c.mu.Lock()
	reply := c.reply
	c.mu.Unlock()
	reply(c.datagram(number, datagramSize))
}

// destination is the end at which the channel's datagrams end up.
func (c *channel) destination() *arrivals {
	if c.kind == OneWay {
		return &c.atServer
	}
	return &c.atClient
}

// greet repeats a request until the channel works.
func (c *channel) greet(ctx context.Context) error {
	before := len(c.destination().of(hello))
	for ctx.Err() == nil {
		c.sendToServer(hello)
		if within(ctx, retryInterval, func() bool { return len(c.destination().of(hello)) > before }) {
			return nil
		}
	}
	return errNoResponse
}

func (c *channel) readResponses() {
	b := make([]byte, datagramSize)
	for {
		n, from, err := c.client.ReadFromUDPAddrPort(b)
		if err != nil {
			return
		}
		fromServer := from == c.to || c.kind == Ping && from.Addr() == c.to.Addr()
		if id, number := parseDatagram(b[:n]); id == c.id && fromServer {
			c.atClient.add(number)
		}
	}
}

func (c *channel) handleRequest(number int, reply func([]byte)) {
	c.mu.Lock()
	c.reply = reply
	c.mu.Unlock()
	c.atServer.add(number)
	if c.kind == UDPEcho || number == hello && c.kind != OneWay {
		c.sendToClient(number)
	}
}

// serveUDP listens in the namespace of the calling thread.
func (s *Services) serveUDP(at netip.AddrPort) error {
	conn, err := net.ListenUDP(byFamily(at, "udp4", "udp6"), net.UDPAddrFromAddrPort(at))
	if err != nil {
		return err
	}
	s.own(conn)
	s.readers.Go(func() { s.readRequests(conn) })
	return errors.Join(
		setOption(conn, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20), // for all of FullSize
		setOption(conn, byFamily(at, unix.SOL_IP, unix.SOL_IPV6), byFamily(at, unix.IP_PKTINFO, unix.IPV6_RECVPKTINFO), 1))
}

func (s *Services) readRequests(conn *net.UDPConn) {
	b := make([]byte, datagramSize)
	control := make([]byte, unix.CmsgSpace(unix.SizeofInet6Pktinfo))
	for {
		n, controlLength, _, from, err := conn.ReadMsgUDPAddrPort(b, control)
		if err != nil {
			return
		}
		id, number := parseDatagram(b[:n])
		s.mu.Lock()
		c := s.channels[id]
		s.mu.Unlock()
		if c != nil {
			// With this, a response comes from the address that the request was for.
			packetInfo := slices.Clone(control[:controlLength])
			c.handleRequest(number, func(response []byte) { _, _, _ = conn.WriteMsgUDPAddrPort(response, packetInfo, from) })
		}
	}
}

func setOption(conn *net.UDPConn, level, option, value int) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var refused error
	err = raw.Control(func(fd uintptr) { refused = unix.SetsockoptInt(int(fd), level, option, value) })
	return errors.Join(err, os.NewSyscallError("setsockopt", refused))
}
