package etcd

import (
	"net"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/internal/pause"
)

// silences are the bounds of all connections of the process that are between such
// ports, in milliseconds; 0: none.
func silences(t *testing.T, p ports) (out []int) {
	t.Helper()
	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		fd, err := strconv.Atoi(f.Name())
		if err != nil {
			t.Fatal(err)
		}
		if !p.of(connectionOf(fd)) {
			continue
		}
		n, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
		if err == nil {
			out = append(out, n)
		}
	}
	return out
}

func bounded(all []int) bool {
	for _, n := range all {
		if n != int(peerSilence.Milliseconds()) {
			return false
		}
	}
	return len(all) > 0
}

func TestConnectionsBetweenMembersAreGivenUpWhenTheyHang(t *testing.T) {
	for _, e := range startCluster(t, "a", "b", "c") {
		p := e.peerPorts()
		if p.own <= 0 || len(p.others) != 2 {
			t.Fatalf("ports %+v", p)
		}
		for ctx := testContext(t); !bounded(silences(t, p)); {
			if !pause.For(ctx, 20*time.Millisecond) {
				t.Fatalf("timeouts of the connections: %v", silences(t, p))
			}
		}
	}
}

func TestOtherConnectionsAreLeftAlone(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	these := ports{own: ln.Addr().(*net.TCPAddr).Port, others: map[int]bool{ln.Addr().(*net.TCPAddr).Port: true}}
	for _, p := range []ports{{own: these.own}, {own: -1, others: map[int]bool{1: true}}} {
		if _, err := boundSockets(p); err != nil {
			t.Fatal(err)
		}
		for _, n := range silences(t, these) {
			if n != 0 {
				t.Errorf("%+v: a connection of others is bounded to %d ms", p, n)
			}
		}
	}
	if _, err := boundSockets(these); err != nil {
		t.Fatal(err)
	}
	if all := silences(t, these); len(all) != 2 || !bounded(all) {
		t.Errorf("bounds %v on both sides", all)
	}
}

func TestAllFilesAreSearchedAtOnceOnlyIfAStreamMayBeNew(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	p := ports{own: -1, others: map[int]bool{ln.Addr().(*net.TCPAddr).Port: true}, members: 1}
	var sockets peerSockets
	rounds := func(n int) bool {
		for range n {
			if err := sockets.bound(p); err != nil {
				t.Fatal(err)
			}
		}
		return bounded(silences(t, p))
	}
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	rounds(settledRounds)
	first := dial()
	if !rounds(1) {
		t.Error("the connection to a member that had none is not bounded")
	}
	rounds(settledRounds)
	first.Close()
	dial()
	if !rounds(1) {
		t.Error("a connection that replaces another is not bounded")
	}
	rounds(settledRounds)
	dial()
	if rounds(settledRounds-1) || !rounds(1) {
		t.Errorf("a further connection is not found after exactly %d rounds", settledRounds)
	}
}
