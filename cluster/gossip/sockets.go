package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-sockaddr"
	"github.com/hashicorp/memberlist"

	"kvnet/internal/pause"
)

const (
	// receiveBuffer holds the datagrams that arrive during a stall. Linux lowers it to net.core.rmem_max.
	receiveBuffer = 2 << 20
	// socketRetry is the pause after an error, such as a lack of file descriptors.
	socketRetry = 100 * time.Millisecond
)

// sockets is a memberlist.Transport on one port for UDP and TCP. The library's own allocates 64 KiB for
// each datagram, which is most of an idle server's garbage.
type sockets struct {
	host    string
	tcp     *net.TCPListener
	udp     *net.UDPConn
	logger  *log.Logger
	packets chan *memberlist.Packet
	streams chan net.Conn
	stop    context.CancelFunc
	running sync.WaitGroup
}

func listenOn(host string, port int, logger *log.Logger) (_ *sockets, err error) {
	s := &sockets{host: host, logger: logger, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	ip := net.ParseIP(host)
	if s.tcp, err = net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: port}); err != nil {
		return nil, err
	}
	if s.udp, err = net.ListenUDP("udp", &net.UDPAddr{IP: ip, Port: s.address().Port}); err != nil {
		return nil, errors.Join(err, s.tcp.Close())
	}
	_ = s.udp.SetReadBuffer(receiveBuffer) // the default size works too
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.running.Go(func() { s.accept(ctx) })
	s.running.Go(func() { s.receive(ctx) })
	return s, nil
}

func (s *sockets) address() *net.TCPAddr { return s.tcp.Addr().(*net.TCPAddr) }

func (s *sockets) accept(ctx context.Context) {
	for ctx.Err() == nil {
		c, err := s.tcp.Accept()
		if err != nil {
			s.backOff(ctx, err)
			continue
		}
		select {
		case s.streams <- c:
		case <-ctx.Done():
			c.Close()
		}
	}
}

func (s *sockets) receive(ctx context.Context) {
	buffer := make([]byte, math.MaxUint16)
	for ctx.Err() == nil {
		n, from, err := s.udp.ReadFrom(buffer)
		if err != nil {
			s.backOff(ctx, err)
			continue
		}
		if n == 0 { // memberlist expects at least a type
			continue
		}
		select {
		case s.packets <- &memberlist.Packet{Buf: bytes.Clone(buffer[:n]), From: from, Timestamp: time.Now()}:
		case <-ctx.Done():
		}
	}
}

func (s *sockets) backOff(ctx context.Context, err error) {
	if pause.For(ctx, socketRetry) {
		s.logger.Print(err)
	}
}

// FinalAdvertiseAddr returns the configured address, or else the one that the sockets have.
func (s *sockets) FinalAdvertiseAddr(host string, port int) (_ net.IP, _ int, err error) {
	if host == "" {
		port = s.address().Port
		if s.host != "0.0.0.0" {
			return s.address().IP, port, nil
		}
		if host, err = sockaddr.GetPrivateIP(); err != nil {
			return nil, 0, fmt.Errorf("list this host's addresses: %w", err)
		}
		if host == "" {
			return nil, 0, errors.New("this host has no private IP address")
		}
	}
	ip := net.ParseIP(host)
	if ip == nil {
		return nil, 0, fmt.Errorf("%q is not an IP address", host)
	}
	if short := ip.To4(); short != nil { // members compare addresses as bytes
		ip = short
	}
	return ip, port, nil
}

// WriteTo sends a datagram.
func (s *sockets) WriteTo(b []byte, address string) (time.Time, error) {
	to, err := net.ResolveUDPAddr("udp", address)
	if err == nil {
		_, err = s.udp.WriteTo(b, to)
	}
	return time.Now(), err
}

// DialTimeout opens a stream.
func (*sockets) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", address, timeout)
}

// PacketCh returns the incoming datagrams.
func (s *sockets) PacketCh() <-chan *memberlist.Packet { return s.packets }

// StreamCh returns the incoming streams.
func (s *sockets) StreamCh() <-chan net.Conn { return s.streams }

// Shutdown ends listening.
func (s *sockets) Shutdown() error {
	s.stop()
	err := errors.Join(s.tcp.Close(), s.udp.Close())
	s.running.Wait()
	return err
}
