package probe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"

	"kvnet/integration/netns"
)

// Connection is a TCP connection to a service of ServeTCP that stays open.
type Connection struct {
	conn net.Conn
	from *netns.NS
	// Seen is the address with which the service has seen the client.
	Seen netip.AddrPort
}

// OpenTCP connects from ns to a service of ServeTCP.
func OpenTCP(ctx context.Context, ns *netns.NS, service netip.AddrPort) (*Connection, error) {
	return OpenTCPFrom(ctx, ns, 0, service)
}

// OpenTCPFrom is OpenTCP from a port of the client; 0: any.
func OpenTCPFrom(ctx context.Context, ns *netns.NS, localPort uint16, service netip.AddrPort) (*Connection, error) {
	conn, err := dialIn(ctx, ns, &net.Dialer{LocalAddr: &net.TCPAddr{Port: int(localPort)}, Control: ReuseAddress}, "tcp", service)
	if err != nil {
		return nil, fmt.Errorf("connect to %s from %s: %w", service, ns.Name, err)
	}
	c := &Connection{conn: conn, from: ns}
	if c.Seen, err = c.greeting(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("connect to %s from %s: %w", service, ns.Name, err), conn.Close())
	}
	return c, nil
}

func (c *Connection) greeting(ctx context.Context) (netip.AddrPort, error) {
	if deadline, ok := ctx.Deadline(); ok {
		_ = c.conn.SetDeadline(deadline)
	}
	line := make([]byte, 64)
	n, err := c.conn.Read(line)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("read the greeting: %w", err)
	}
	return netip.ParseAddrPort(strings.TrimSpace(string(line[:n])))
}

// LocalPort returns the client's port.
func (c *Connection) LocalPort() uint16 {
	return netip.MustParseAddrPort(c.conn.LocalAddr().String()).Port()
}

// Reopen replaces a connection that has ended by a new one with the same addresses and ports.
func (c *Connection) Reopen(ctx context.Context) error {
	port, service := c.LocalPort(), netip.MustParseAddrPort(c.conn.RemoteAddr().String())
	_ = c.conn.Close()
	next, err := OpenTCPFrom(ctx, c.from, port, service)
	if err == nil {
		*c = *next
	}
	return err
}

// Echo sends a text and reads it back, within limit.
func (c *Connection) Echo(text string, limit time.Duration) error {
	_ = c.conn.SetDeadline(time.Now().Add(limit))
	if _, err := io.WriteString(c.conn, text); err != nil {
		return fmt.Errorf("send to %s: %w", c.conn.RemoteAddr(), err)
	}
	return c.Hear(text, limit)
}

// Hear reads a text, which has to come within limit.
func (c *Connection) Hear(text string, limit time.Duration) error {
	_ = c.conn.SetReadDeadline(time.Now().Add(limit))
	heard := make([]byte, len(text))
	if n, err := io.ReadFull(c.conn, heard); err != nil {
		return fmt.Errorf("read from %s, after %d of %d bytes: %w", c.conn.RemoteAddr(), n, len(text), err)
	}
	if string(heard) != text {
		return fmt.Errorf("%s says %.100q, want %.100q", c.conn.RemoteAddr(), heard, text)
	}
	return nil
}

// Reset ends the connection with a reset.
func (c *Connection) Reset() error {
	if t, ok := c.conn.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
	return c.conn.Close()
}

// Shutdown sends a FIN, waits for that of the service, and closes the connection.
func (c *Connection) Shutdown(ctx context.Context) (err error) {
	deadline, _ := ctx.Deadline()
	_ = c.conn.SetDeadline(deadline)
	if t, ok := c.conn.(*net.TCPConn); ok {
		err = t.CloseWrite()
	}
	if err == nil {
		_, err = io.Copy(io.Discard, c.conn)
	}
	return errors.Join(err, c.conn.Close())
}

// Close ends the connection.
func (c *Connection) Close() error { return c.conn.Close() }

// AskUDPFrom is AskUDP from one of several addresses of ns.
func AskUDPFrom(ctx context.Context, ns *netns.NS, local netip.Addr, service netip.AddrPort) error {
	return askUDP(ctx, ns, &net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(netip.AddrPortFrom(local, 0))}, service)
}

// AskUDPAtLength asks from one port with datagrams of several lengths, one after the other.
func AskUDPAtLength(ctx context.Context, ns *netns.NS, service netip.AddrPort, lengths ...int) error {
	return askUDP(ctx, ns, &net.Dialer{}, service, lengths...)
}

// askUDP sends a datagram of each length, or a short one, again each 200 ms until its echo comes
// or ctx ends.
func askUDP(ctx context.Context, ns *netns.NS, dialer *net.Dialer, service netip.AddrPort, lengths ...int) error {
	conn, err := dialIn(ctx, ns, dialer, "udp", service)
	if err != nil {
		return fmt.Errorf("ask UDP service %s from %s: %w", service, ns.Name, err)
	}
	defer func() { _ = conn.Close() }()
	if len(lengths) == 0 {
		lengths = []int{5}
	}
	for _, n := range lengths {
		if err := echo(ctx, conn, bytes.Repeat([]byte{byte(n)}, n)); err != nil {
			return fmt.Errorf("ask UDP service %s with %d bytes: %w", service, n, err)
		}
	}
	return nil
}

func echo(ctx context.Context, conn net.Conn, question []byte) error {
	buffer := make([]byte, longestDatagram)
	for ctx.Err() == nil {
		if _, err := conn.Write(question); err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		_ = conn.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
		for {
			n, err := conn.Read(buffer)
			if err == nil && bytes.Equal(buffer[:n], question) {
				return nil
			}
			if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.ECONNREFUSED) {
				break
			}
			if err != nil {
				return err
			}
		}
	}
	return fmt.Errorf("no answer: %w", ctx.Err())
}
