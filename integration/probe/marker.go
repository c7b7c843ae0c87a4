package probe

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

// ConnectsBefore sends a SYN from ns, calls marker, and reports whether the connection is
// established by then. The marker sends packets behind the SYN and waits for their replies, which
// shows that the SYN was dropped without waiting for a timeout.
func ConnectsBefore(ns *netns.NS, service netip.AddrPort, marker func()) (bool, error) {
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: service.Addr().As16(), Port: int(service.Port())})
	if service.Addr().Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Addr: service.Addr().As4(), Port: int(service.Port())}
	}
	var fd int
	if err := ns.Do(func() (err error) {
		fd, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		return err
	}); err != nil {
		return false, fmt.Errorf("open a TCP socket in %s: %w", ns.Name, err)
	}
	defer func() { _ = unix.Close(fd) }()
	err := unix.Connect(fd, to)
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return false, fmt.Errorf("connect to %s from %s: %w", service, ns.Name, err)
	}
	ovs.WaitForUpcalls()
	marker()
	_, err = unix.Getpeername(fd)
	if errors.Is(err, unix.ENOTCONN) {
		return false, nil
	}
	return err == nil, err
}
