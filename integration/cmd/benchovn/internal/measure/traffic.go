package measure

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// attemptInterval is the time between two attempts while a change takes effect.
const attemptInterval = time.Millisecond

// serve runs a TCP service until the lab closes. It discards each request and responds with a name.
func (s *site) serve(h *lab.Host, name string) error {
	var listener net.Listener
	if err := h.Do(func() (err error) {
		listener, err = net.Listen(s.tcp(), fmt.Sprint(":", backend.ServicePort))
		return err
	}); err != nil {
		return fmt.Errorf("listen on %s: %w", h.Name, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.OnClose(func() error {
		cancel()
		return listener.Close()
	})
	s.background.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.background.Go(func() {
				defer func() { _ = conn.Close() }()
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				respond(conn, name)
			})
		}
	})
	return nil
}

// endOfRequest is the last byte of a request. No other is sent until the response has arrived.
const endOfRequest = '\n'

// readBuffer is large, because system calls are slow in User-Mode Linux.
type readBuffer [256 << 10]byte

var readBuffers = sync.Pool{New: func() any { return new(readBuffer) }}

// respond serves a connection until it ends or fails. The client notices a missing response.
func respond(conn net.Conn, name string) {
	buffer := readBuffers.Get().(*readBuffer)
	defer readBuffers.Put(buffer)
	for {
		n, err := conn.Read(buffer[:])
		if err == nil && buffer[n-1] == endOfRequest {
			_, err = io.WriteString(conn, name)
		}
		if err != nil {
			return
		}
	}
}

// payload writes a request.
type payload func(io.Writer) error

// bulk writes as fast as TCP allows.
func bulk(size int) payload {
	body := make([]byte, size)
	body[size-1] = endOfRequest
	return func(w io.Writer) error {
		_, err := w.Write(body)
		return err
	}
}

var oneByte = bulk(1)

// paced writes single segments slowly enough that no queue overflows.
func paced(w io.Writer) error {
	for range 500 {
		if _, err := w.Write(make([]byte, 1000)); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return oneByte(w)
}

// service is an address as a client reaches it, and the name of the server that must respond.
type service struct {
	client  *netns.NS
	address netip.AddrPort
	server  string
}

func (s *site) service(from backend.Port, to netip.Addr, server string) service {
	if s.ipv6 {
		to = backend.IPv6(to)
	}
	return service{client: s.guest(from), address: netip.AddrPortFrom(to, backend.ServicePort), server: server}
}

// connection is a client's connection to a service.
type connection struct {
	service
	tcp          *net.TCPConn
	stopWatching func() bool
}

// dial opens a connection, which fails once the context ends.
func (s service) dial(ctx context.Context, dialer *net.Dialer) (*connection, error) {
	c := &connection{service: s}
	source, _ := dialer.LocalAddr.(*net.TCPAddr) // DialTCP ignores that field
	if err := s.client.Do(func() (err error) {
		c.tcp, err = dialer.DialTCP(ctx, "tcp", source.AddrPort(), s.address)
		return err
	}); err != nil {
		return nil, err
	}
	c.stopWatching = context.AfterFunc(ctx, func() { _ = c.tcp.Close() })
	return c, nil
}

func (c *connection) close() {
	c.stopWatching()
	_ = c.tcp.Close() // every request has had its response or its error
}

// request sends a request, and checks which server responds.
func (c *connection) request(write payload) error {
	if err := write(c.tcp); err != nil {
		return err
	}
	response := make([]byte, len(c.server))
	if _, err := io.ReadFull(c.tcp, response); err != nil {
		return fmt.Errorf("read the response from %s: %w", c.address, err)
	}
	if string(response) != c.server {
		return fmt.Errorf("the response from %s is %q, want %q", c.address, response, c.server)
	}
	return nil
}

// exchange sends one request on a new connection, and waits until both ends have closed it.
func (s service) exchange(ctx context.Context, dialer *net.Dialer, write payload) error {
	conn, err := s.dial(ctx, dialer)
	if err != nil {
		return err
	}
	defer conn.close()
	if err := conn.request(write); err != nil {
		return err
	}
	if err := conn.tcp.CloseWrite(); err != nil {
		return err
	}
	_, err = io.ReadAll(conn.tcp)
	return err
}

// wait connects repeatedly until the expected server responds.
func (s service) wait(ctx context.Context) error {
	return retry(ctx, func(attempt context.Context) error { return s.exchange(attempt, new(net.Dialer), oneByte) })
}

// retry starts a short request again and again, until one succeeds. None waits for another, which may have lost a packet.
func retry(ctx context.Context, request func(context.Context) error) error {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	trying, stop := context.WithCancel(ctx)
	defer stop()
	var failure atomic.Value
	for sleepErr := error(nil); sleepErr == nil; sleepErr = sleep(trying, attemptInterval) {
		attempts.Go(func() {
			attempt, cancel := context.WithTimeout(trying, 250*time.Millisecond)
			defer cancel()
			if err := request(attempt); err == nil {
				stop()
			} else if trying.Err() == nil {
				failure.Store(err.Error())
			}
		})
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w; the last attempt: %v", ctx.Err(), failure.Load())
	}
	return nil
}

// waitPing pings until the first reply.
func (s *site) waitPing(ctx context.Context, from, to backend.Port) error {
	stream, err := probe.StartPing(s.guest(from), to.IP(), attemptInterval)
	if err != nil {
		return err
	}
	// Stop waits for the replies that were lost, which must not count.
	defer s.background.Go(func() { stream.Stop() })
	for stream.Answered() == 0 {
		if err := sleep(ctx, time.Millisecond); err != nil {
			return fmt.Errorf("ping %s from %s: %w", to.Name(), from.Name(), err)
		}
	}
	return nil
}
