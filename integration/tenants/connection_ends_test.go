package tenants

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/pause"
)

// connectionEnd is a way to end a connection. It fails unless the other end notices.
type connectionEnd struct {
	name string
	end  func(context.Context, *probe.Connection, *probe.Service) error
}

var connectionEnds = []connectionEnd{
	{"the client's reset", resetByClient},
	{"the server's reset", resetByServer},
	{"FIN", closeByClient},
}

func resetByClient(ctx context.Context, c *probe.Connection, server *probe.Service) error {
	if err := c.Reset(); err != nil {
		return err
	}
	return waitUntilClosed(ctx, c, server)
}

func waitUntilClosed(ctx context.Context, c *probe.Connection, server *probe.Service) error {
	for server.HasConnection(c.Seen) {
		if !pause.For(ctx, 2*time.Millisecond) {
			return errors.New("the server keeps the connection")
		}
	}
	return nil
}

func resetByServer(_ context.Context, c *probe.Connection, server *probe.Service) error {
	if err := server.Reset(c.Seen); err != nil {
		return err
	}
	// The client sends nothing, because that would get it another reset.
	if err := c.Hear("nothing", timeout); !errors.Is(err, syscall.ECONNRESET) {
		return errors.Join(errors.New("the client gets no reset"), err, c.Reset())
	}
	return c.Close()
}

// closeByClient waits until the server has the last ACK. After a migration that may still pass the gateway, and the SYN
// of the next connection would overtake it on the direct path.
func closeByClient(ctx context.Context, c *probe.Connection, server *probe.Service) error {
	if err := server.Linger(c.Seen); err != nil {
		return err
	}
	if err := c.Shutdown(ctx); err != nil {
		return err
	}
	return waitUntilClosed(ctx, c, server)
}

// reconnect opens a connection from a port that has had one to the same address. By the virtual clock, where the
// machine's load does not count, its first SYN must get through.
func reconnect(ctx context.Context, from *netns.NS, port uint16, to netip.AddrPort) (*probe.Connection, error) {
	const beforeRetransmission = 900 * time.Millisecond
	limit := timeout
	if ovs.VirtualClock() {
		limit = beforeRetransmission
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := probe.OpenTCPFrom(ctx, from, port, to)
	if err != nil {
		return nil, fmt.Errorf("use port %d again: %w", port, err)
	}
	return c, nil
}

// newSourcePort returns a port that is neither ephemeral nor served, and that no client of the site has had lately.
func (s *site) newSourcePort() uint16 {
	const first, count = 22000, 10000
	// NAT in userspace may move a port that is used again to the next one, which must not be a direct connection's.
	s.sourcePorts += 7
	return uint16(first + s.sourcePorts%count)
}

// serviceOf returns the service that has accepted a connection, which is still open.
func (s *site) serviceOf(c *probe.Connection) *probe.Service {
	s.T.Helper()
	i := slices.IndexFunc(s.Services, func(service *probe.Service) bool { return service.HasConnection(c.Seen) })
	if i < 0 {
		s.T.Fatalf("no host has the connection from %s", c.Seen)
	}
	return s.Services[i]
}
