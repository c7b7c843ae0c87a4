package measure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// The times between attempts while a change takes effect.
const (
	connectInterval = 5 * time.Millisecond
	pingInterval    = time.Millisecond
)

// serve runs a TCP service until the lab closes. It discards a request and responds with a name.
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
				if _, err := io.Copy(io.Discard, conn); err == nil {
					_, _ = io.WriteString(conn, name) // the client notices a missing response
				}
			})
		}
	})
	return nil
}

// payload writes the body of a request.
type payload func(io.Writer) error

// bulk writes as fast as TCP allows.
func bulk(size int) payload {
	return func(w io.Writer) error {
		_, err := w.Write(make([]byte, size))
		return err
	}
}

// paced writes single segments slowly enough that no queue overflows.
func paced(w io.Writer) error {
	for range 500 {
		if _, err := w.Write(make([]byte, 1000)); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// request sends a request to a service, and checks which server responds.
func (s *site) request(ctx context.Context, from backend.Port, to netip.Addr, server string, write payload) error {
	if s.ipv6 {
		to = backend.IPv6(to)
	}
	return exchange(ctx, s.guest(from), new(net.Dialer), netip.AddrPortFrom(to, backend.ServicePort), server, write)
}

// exchange is request from any namespace.
func exchange(ctx context.Context, from *netns.NS, dialer *net.Dialer, to netip.AddrPort, server string, write payload) error {
	var conn *net.TCPConn
	source, _ := dialer.LocalAddr.(*net.TCPAddr) // DialTCP ignores that field
	if err := from.Do(func() (err error) {
		conn, err = dialer.DialTCP(ctx, "tcp", source.AddrPort(), to)
		return err
	}); err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := write(conn); err != nil {
		return err
	}
	if err := conn.CloseWrite(); err != nil {
		return err
	}
	response, err := io.ReadAll(conn)
	if err == nil && string(response) != server {
		err = fmt.Errorf("the response from %s is %q, want %q", to, response, server)
	}
	return err
}

// waitServer connects repeatedly until the expected server responds.
func (s *site) waitServer(ctx context.Context, from backend.Port, to netip.Addr, server string) error {
	return retry(ctx, func(attempt context.Context) error { return s.request(attempt, from, to, server, bulk(1)) })
}

// retry repeats a short request until it succeeds.
func retry(ctx context.Context, request func(context.Context) error) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
		err := request(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if stopped := sleep(ctx, connectInterval); stopped != nil {
			return errors.Join(stopped, err)
		}
	}
}

// waitPing pings until the first reply.
func (s *site) waitPing(ctx context.Context, from, to backend.Port) error {
	stream, err := probe.StartPing(s.guest(from), to.IP(), pingInterval)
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
