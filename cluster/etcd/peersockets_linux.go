package etcd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/internal/pause"
)

const (
	// peerSilence is how long a connection between members may go without an
	// acknowledgement before it is given up. etcd means its connections to last
	// as long without a sign of life, but its transport doesn't hold to that.
	peerSilence = 5 * time.Second
	// peerProbe is after which silence, and how often, TCP asks the other side.
	peerProbe = time.Second
	// socketsEvery is how often new connections are looked for. Options count from
	// when they are set, also for a connection that hangs already.
	socketsEvery = time.Second
	// settledRounds is after how many rounds without a change the connections count as settled, and in one of how many
	// rounds all files are then searched. A server has several for each node.
	settledRounds = 10
)

// boundSilence gives connections with other members up that hang, until ctx ends.
// TCP itself would go on for 15 minutes, and wait ever longer between attempts: a
// network that was cut in one direction and is whole again would stay useless for
// about as long as it was cut. etcd has no way to set options on its sockets, so
// they are found among all files of the process.
func (e *Server) boundSilence(ctx context.Context) {
	var warned bool
	var sockets peerSockets
	for pause.For(ctx, pause.Aligned(socketsEvery)) {
		if err := sockets.bound(e.peerPorts()); err != nil && !warned {
			warned = true
			e.log.Warn("etcd peer connections may be slow to time out after a network failure", "err", err)
		}
	}
}

// ports are those by which connections between members are recognised.
type ports struct {
	own     int
	others  map[int]bool
	members int // besides this one
}

// of reports whether a connection is one between members.
func (p ports) of(c connection) bool {
	return c != connection{} && (int(c.local.Port()) == p.own || p.others[int(c.remote.Port())])
}

func (e *Server) peerPorts() ports {
	p := ports{own: -1, others: map[int]bool{}}
	if a, ok := e.etcd.Peers[0].Addr().(*net.TCPAddr); ok {
		p.own = a.Port
	}
	for _, m := range e.etcd.Server.Cluster().Members() {
		if m.ID == e.etcd.Server.MemberID() {
			continue
		}
		p.members++
		for _, u := range m.PeerURLs {
			if u, err := url.Parse(u); err == nil {
				if n, err := strconv.Atoi(u.Port()); err == nil {
					p.others[n] = true
				}
			}
		}
	}
	return p
}

// peerSockets remembers the connections between members that have their options.
type peerSockets struct {
	known     map[int]connection // by file descriptor
	unchanged int                // rounds
}

// bound is one round. etcd opens a stream only in place of one that has ended, or to a member that had none.
func (s *peerSockets) bound(p ports) error {
	s.unchanged++
	if s.unchanged > settledRounds && s.unchanged%settledRounds != 0 && s.intact(p) {
		return nil
	}
	found, err := boundSockets(p)
	if !maps.Equal(found, s.known) {
		s.known = found
		s.unchanged = 0
	}
	return err
}

// intact reports whether all known connections are open, and lead to all other members.
func (s *peerSockets) intact(p ports) bool {
	reached := map[netip.AddrPort]bool{}
	for fd, c := range s.known {
		if connectionOf(fd) != c {
			return false
		}
		if p.others[int(c.remote.Port())] {
			reached[c.remote] = true
		}
	}
	return len(reached) >= p.members
}

// boundSockets sets the options on all connections of this process between such
// ports. A number of a file may come to stand for another one meanwhile: a
// connection that gets the options by mistake is none the worse for it.
func boundSockets(p ports) (map[int]connection, error) {
	if len(p.others) == 0 {
		return nil, nil
	}
	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return nil, fmt.Errorf("list connections: %w", err)
	}
	found := map[int]connection{}
	var errs []error
	for _, f := range files {
		fd, err := strconv.Atoi(f.Name())
		if err != nil {
			continue
		}
		if c := connectionOf(fd); p.of(c) {
			found[fd] = c
			errs = append(errs, boundSocket(fd))
		}
	}
	return found, errors.Join(errs...)
}

func boundSocket(fd int) error {
	for _, o := range []struct{ level, name, value int }{
		{unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
		{unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(peerProbe.Seconds())},
		{unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(peerProbe.Seconds())},
		{unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(peerSilence.Milliseconds())},
	} {
		err := unix.SetsockoptInt(fd, o.level, o.name, o.value)
		if errors.Is(err, unix.EBADF) || errors.Is(err, unix.ENOTSOCK) || errors.Is(err, unix.EINVAL) {
			return nil // it has ended meanwhile
		}
		if err != nil {
			return fmt.Errorf("set the timeout of a connection: %w", err)
		}
	}
	return nil
}

type connection struct{ local, remote netip.AddrPort }

// connectionOf returns the zero value if a file is no IP connection, or if that has ended.
func connectionOf(fd int) connection {
	remote, err := unix.Getpeername(fd)
	if err != nil {
		return connection{}
	}
	local, err := unix.Getsockname(fd)
	if err != nil {
		return connection{}
	}
	return connection{endpointOf(local), endpointOf(remote)}
}

func endpointOf(a unix.Sockaddr) netip.AddrPort {
	switch a := a.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port))
	}
	return netip.AddrPort{}
}
