package vswitch

import (
	"encoding/binary"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/southbound/bridges"
	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/openflow/wire"
)

// controller greets bridges as long as it is up, and else hangs up.
type controller struct {
	down     atomic.Bool
	sessions chan net.Conn // of bridges that were greeted
	refused  chan struct{}
}

func (c *controller) serve(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		if c.down.Load() {
			conn.Close()
			select {
			case c.refused <- struct{}{}:
			default:
			}
			continue
		}
		go c.greet(conn)
	}
}

func (c *controller) greet(conn net.Conn) {
	defer conn.Close()
	if _, err := conn.Write([]byte{wire.Version, wire.TypeHello, 0, 8, 0, 0, 0, 1}); err != nil {
		return
	}
	c.sessions <- conn
	for r := wire.NewReader(conn); ; {
		h, b, err := r.Next()
		if err != nil {
			return
		}
		if h.Type == wire.TypeEchoRequest {
			b[1] = wire.TypeEchoReply
			binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
			if _, err := conn.Write(b); err != nil {
				return
			}
		}
	}
}

// Open vSwitch 3.1 waits up to 8 s between two attempts to connect, whatever max_backoff
// says, unless its configuration changes after the first connection.
func TestBridgeLooksForItsControllerEachSecond(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	ln := ovs.Listen()
	c := &controller{sessions: make(chan net.Conn, 10), refused: make(chan struct{})}
	go c.serve(ln)
	k := keep(t, ovs, 7)
	k.settle([]bridges.Bridge{{Name: "br-int", DPID: 1, DatapathType: "netdev", Controllers: []string{"tcp:" + ln.Addr().String()}}})
	session := <-c.sessions
	k.await("the controller is seen connected", func(h Host) bool {
		return strings.Contains(contents(t, ovs), keyConnected) && h.Settled
	})

	c.down.Store(true)
	session.Close()
	for range 4 {
		select {
		case <-c.refused:
		case <-time.After(patience):
			t.Fatal("the bridge doesn't look for its controller")
		}
	}
	for line := range strings.Lines(ovs.Log()) {
		if strings.Contains(line, "waiting 2 seconds before reconnect") || strings.Contains(line, "waiting 4 seconds") {
			t.Errorf("the bridge waits longer and longer: %s", line)
		}
	}
}
