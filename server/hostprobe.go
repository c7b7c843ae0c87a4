package server

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
)

// hostResponds reports whether a host's kernel accepts or refuses a connection. The agent's OVSDB port is the one that
// its firewall must let servers reach.
func (s *server) hostResponds(ctx context.Context, host netip.Addr) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(host, s.c.Agents.OVSDBPort).String())
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	_ = conn.Close() // nothing was written
	return true
}
