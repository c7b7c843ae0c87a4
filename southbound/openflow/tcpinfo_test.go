package openflow

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/internal/test/testenv"
)

// A process that reads nothing is told from a host that receives nothing.
func TestOnlyALostHostLeavesDataUnacknowledged(t *testing.T) {
	testenv.NeedRoot(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer ln.Close()
	host, err := net.Dial("tcp", ln.Addr().String())
	must(err)
	defer host.Close()
	conn, err := ln.Accept()
	must(err)
	defer conn.Close()
	write := func() time.Time {
		_, err := conn.Write([]byte("echo"))
		must(err)
		return time.Now()
	}

	var timer ackTimer
	timer.start(conn, time.Now())
	write()
	time.Sleep(4 * maxACKDelay)
	unchecked := timer
	if timer.expired(conn, time.Now()) {
		t.Error("a host counts as lost whose process does not read")
	}

	raw, err := host.(*net.TCPConn).SyscallConn()
	must(err)
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	must(raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	}))
	must(err)
	written := write()
	if timer.expired(conn, written) || unchecked.expired(conn, written) {
		t.Error("a host counts as lost before it had time for the second write")
	}
	for !timer.expired(conn, time.Now()) {
		if time.Since(written) > time.Minute {
			t.Fatal("a host that drops everything does not count as lost")
		}
		time.Sleep(maxACKDelay)
	}
}
