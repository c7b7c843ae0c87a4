// Package tcptimeout detects peers that have vanished. Without it, TCP retransmits for a quarter of an hour, and
// small writes succeed all that time.
package tcptimeout

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// Set makes a TCP or TLS connection fail when its peer has accepted neither data nor keepalives for a time.
func Set(conn net.Conn, timeout time.Duration) error {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return fmt.Errorf("set the TCP timeout: the connection is a %T", conn)
	}
	raw, err := tcp.SyscallConn()
	if err == nil {
		var optionErr error
		err = raw.Control(func(fd uintptr) {
			optionErr = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
		})
		err = cmp.Or(err, optionErr, tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: timeout / 4, Interval: timeout / 4}))
	}
	if err != nil {
		return fmt.Errorf("set the TCP timeout: %w", err)
	}
	return nil
}
