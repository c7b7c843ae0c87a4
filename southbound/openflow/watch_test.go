package openflow

import (
	"log/slog"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/internal/test/testenv"
)

// The switch never replies, as if its process were stalled. Its host first drops all packets, and then acknowledges them.
func TestALateAcknowledgementEndsTheSuspicionOfAHost(t *testing.T) {
	testenv.NeedRoot(t)
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(err)
	defer listener.Close()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp4", listener.Addr().String())
	must(err)
	defer conn.Close()
	peer, err := listener.AcceptTCP()
	must(err)
	defer peer.Close()
	socket, err := peer.SyscallConn()
	must(err)
	accept := func(bytes uint32) {
		program := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: bytes}}
		must(socket.Control(func(fd uintptr) {
			must(unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, program))
		}))
	}

	read := time.Now()
	session := &Session{cfg: &Config{SilentAfter: time.Hour}, conn: conn, log: slog.New(slog.DiscardHandler)}
	w := &watch{s: session, attended: true, urgent: true, echo: read.Add(time.Nanosecond)}
	waitUntilSilent := func(want bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); session.silent.Load() != want; time.Sleep(time.Millisecond) {
			if w.tell(time.Now(), read); time.Now().After(deadline) {
				t.Fatalf("silent is %t", !want)
			}
		}
	}
	accept(0)
	_, err = conn.Write([]byte("echo request"))
	must(err)
	waitUntilSilent(true)
	accept(1 << 16)
	waitUntilSilent(false)
}
