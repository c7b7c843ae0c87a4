// Package simtest runs tests with a simulated clock and network, so that timeouts take no
// time and do not depend on the machine's load.
package simtest

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// Run runs a test in parallel with others, on the clock of testing/synctest. The test must
// use Listen: a goroutine that waits on a real socket stops the clock.
func Run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

// Listen returns an in-memory listener whose connections are buffered like sockets.
func Listen() net.Listener { return listener{bufconn.Listen(256 << 10)} }

type listener struct{ *bufconn.Listener }

func (l listener) Addr() net.Addr { return address{l.Listener.Addr(), l.Listener} }

type address struct {
	net.Addr
	listener *bufconn.Listener
}

// Dial connects to the address of a listener, in-memory or real.
func Dial(to net.Addr) (net.Conn, error) {
	if a, ok := to.(address); ok {
		return a.listener.Dial()
	}
	return net.DialTimeout(to.Network(), to.String(), 10*time.Second)
}
