package agent

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/internal/released"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// No other test runs a release before the last.
func TestAnUpgradeThatSkipsAReleaseNeedsAllServersStopped(t *testing.T) {
	testenv.Alone(t)
	old := released.Binary(t, "v0.10.0")
	s := newSiteWithBinary(t, func() (string, error) { return old, nil }, lab.BareConfig{Gateways: 1, Workers: 2}, 3, agentListen, tlsOnly)
	current, err := server.Binary()
	s.NoError(err)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.addRouter(red)
	s.WaitInstalled(s.Ctx)
	requireNoLoss := s.startTraffic(red)
	last := s.Servers[2]

	// The new server restarts, as a pod would.
	s.NoError(last.Stop())
	last.Binary = current
	before := s.settledState()
	for range 3 {
		s.expectExit(last, "(v0.10.0)", "one release at a time", "stop all servers first")
	}
	if after := s.storeAndSwitches(); after != before {
		t.Errorf("before the new server's starts:\n%s\nafter them:\n%s", before, after)
	}
	last.Binary = old
	s.NoError(last.Start(s.Ctx))

	// One server dies, and stays behind in the store. The agents stay old.
	s.NoError(last.Kill())
	for _, m := range s.Servers[:2] {
		s.NoError(m.Stop())
		m.Binary = current
	}
	var starts errgroup.Group // neither is ready without the other
	for _, m := range s.Servers[:2] {
		starts.Go(func() error { return m.Start(s.Ctx) })
	}
	s.NoError(starts.Wait())
	s.waitComplete(s.Nodes()...)
	s.addTenant(2)

	// Now it is the old server that exits.
	s.expectExit(last, "written by a newer version of kvnet")
	for _, m := range s.Servers[:2] {
		if !m.Running() {
			t.Fatalf("%s has ended beside the old server:\n%s", m.Name, m.LogTail())
		}
	}
	last.Binary = current
	s.NoError(last.Start(s.Ctx))

	s.Binary = current
	for _, node := range s.Nodes() {
		a := s.Agents[node]
		a.Kill()
		a.Start()
		a.WaitPage("/readyz", "")
	}
	s.addTenant(3)
	s.NoError(probe.Ping(s.Within(timeout), red.vm2.NS, internet))
	requireNoLoss()
}

// expectExit starts a server, and waits until it has ended with some texts in its last message.
func (s *site) expectExit(m *server.Server, texts ...string) {
	s.T.Helper()
	s.NoError(m.Launch())
	select {
	case <-m.Done():
	case <-time.After(timeout):
		s.T.Fatalf("%s keeps running:\n%s", m.Name, m.LogTail())
	}
	log := m.LogTail()
	for _, text := range texts {
		s.NoError(testsite.Contains(log[strings.LastIndexByte(log, '\n')+1:], text))
	}
}

// storeAndSwitches returns the store's revision, and the configuration and lasting rules of all switches.
func (s *site) storeAndSwitches() string {
	s.T.Helper()
	revision, ok, err := s.Metric(s.Ctx, "kvnet_store_revision")
	if !ok {
		s.T.Fatalf("the server shows no revision: %v", err)
	}
	state := fmt.Sprintln("revision", revision)
	for _, node := range s.Nodes() {
		state += s.Shell(node, `set -e; ovs-vsctl get open_vswitch . next_cfg external_ids:kvnet-term
			for bridge in $(ovs-vsctl list-br); do
				ovs-vsctl get-controller $bridge
				ovs-ofctl -O OpenFlow13 --no-stats dump-flows $bridge | grep -v _timeout | sort
				ovs-ofctl -O OpenFlow13 dump-groups $bridge | sort
			done`)
	}
	return state
}

// settledState returns storeAndSwitches once the leader has stopped changing them.
func (s *site) settledState() (state string) {
	s.T.Helper()
	s.Eventually("the store and the switches settle", func() error {
		before := s.storeAndSwitches()
		time.Sleep(5 * time.Second)
		if state = s.storeAndSwitches(); state != before {
			return errors.New("they still change")
		}
		return nil
	})
	return state
}
