package openflow

import (
	"crypto/tls"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// unacknowledged reports whether the other end of a TCP connection has acknowledged nothing since data was
// written that long ago, although it had the time.
func unacknowledged(conn net.Conn, written time.Duration) bool {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	var info *unix.TCPInfo
	if raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }) != nil || err != nil {
		return false
	}
	limit := maxACKDelay + 2*time.Duration(info.Rtt)*time.Microsecond
	return info.Unacked > 0 && min(written, time.Duration(info.Last_ack_recv)*time.Millisecond) >= limit
}

// maxACKDelay is twice the time for which Linux delays an acknowledgement in a local network.
const maxACKDelay = 80 * time.Millisecond
