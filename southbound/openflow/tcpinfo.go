package openflow

import (
	"crypto/tls"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// ackTimer measures how long the data of a TCP connection has waited for an acknowledgement.
type ackTimer struct {
	since time.Time // zero: no data waits
	acked uint64    // the bytes that were acknowledged then
}

// start is called just before data is written.
func (t *ackTimer) start(conn net.Conn, now time.Time) {
	if info := tcpInfo(conn); info != nil {
		*t = ackTimer{now, info.Bytes_acked}
	}
}

// expired reports whether the other end has acknowledged nothing, although it had the time. Data that is
// left after an acknowledgement may have just been written, so it restarts the timer.
func (t *ackTimer) expired(conn net.Conn, now time.Time) bool {
	info := tcpInfo(conn)
	if info == nil || info.Unacked == 0 {
		*t = ackTimer{}
		return false
	}
	if t.since.IsZero() || t.acked != info.Bytes_acked {
		*t = ackTimer{now, info.Bytes_acked}
	}
	limit := maxACKDelay + 2*time.Duration(info.Rtt)*time.Microsecond
	return min(now.Sub(t.since), time.Duration(info.Last_ack_recv)*time.Millisecond) >= limit
}

// tcpInfo returns nil unless conn is an open TCP connection.
func tcpInfo(conn net.Conn) *unix.TCPInfo {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	var info *unix.TCPInfo
	if raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }) != nil || err != nil {
		return nil
	}
	return info
}

// maxACKDelay is almost twice the time for which Linux delays an acknowledgement in a local network.
const maxACKDelay = 70 * time.Millisecond
