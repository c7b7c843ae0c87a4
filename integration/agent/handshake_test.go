package agent

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/pause"
)

// delayHandshakes puts a proxy before the stopped server's OpenFlow port.
func (s *site) delayHandshakes(delay time.Duration) {
	s.T.Helper()
	const behind = "127.0.0.1:6654"
	s.Server.Args = append(s.Server.Args, "--agent-openflow-listen="+behind)
	var listener net.Listener
	s.NoError(s.Server.NS.Do(func() (err error) {
		listener, err = net.Listen("tcp", s.Server.Host+":6654")
		return err
	}))
	ctx := s.T.Context()
	context.AfterFunc(ctx, func() { listener.Close() })
	var running sync.WaitGroup
	s.T.Cleanup(running.Wait)
	forward := func(to, from net.Conn) {
		defer to.Close()
		defer context.AfterFunc(ctx, func() { from.Close() })()
		_, _ = io.Copy(to, from) // it ends with either connection
	}
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer client.Close()
				pause.For(ctx, delay)
				if server, err := s.Server.NS.Dial(ctx, "tcp", behind); err == nil {
					running.Go(func() { forward(server, client) })
					forward(client, server)
				}
			})
		}
	})
}

func TestSwitchesConnectToAServerWithSlowHandshakes(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	for _, node := range s.Nodes() { // the short timeout is in force from then on
		s.WaitOutput(node, "ovs-vsctl get controller br-int external_ids", "kvnet-connected")
	}
	s.Shell(w1, "ovs-ofctl -O OpenFlow13 add-flow br-int table=200,cookie=0x77,actions=drop")
	s.NoError(s.Server.Stop())
	s.delayHandshakes(1400 * time.Millisecond)
	s.NoError(s.Server.Start(s.Ctx))

	s.addTenant(2)
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
	// Nobody would have restored this rule, had the bridge been emptied.
	s.NoError(testsite.Contains(s.Shell(w1, "ovs-ofctl -O OpenFlow13 dump-flows br-int table=200"), "cookie=0x77"))
}
