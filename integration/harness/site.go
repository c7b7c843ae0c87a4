package harness

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/internal/labdump"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// Site is what Bare and Flat have in common: the steps that set a lab up. Each step fails the test if it fails.
type Site struct {
	// Servers are all servers. The first one gets the requests.
	Servers []*server.Server
	bed     *testbed.Testbed
	t       testing.TB
}

// newSite ties a testbed to a test. At the end it checks and stops the servers, and shows their logs if the test has failed.
func newSite(t testing.TB, b *testbed.Testbed, err error) *Site {
	t.Helper()
	if b != nil {
		t.Cleanup(func() {
			for _, s := range b.Servers {
				checkRecompute(t, s)
				checkChecksums(t, s)
			}
			if b.Flat != nil {
				labdump.SaveIfFailed(t, b.Flat.Dir)
			}
			if err := b.Stop(); err != nil {
				t.Error(err)
			}
			for _, s := range b.Servers {
				if t.Failed() {
					t.Logf("end of the log of server %s:\n%s", s.Name, s.LogTail())
				}
			}
			if err := b.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	check(t, err)
	return &Site{slices.Clone(b.Servers), b, t}
}

// StartServers starts servers that belong to no lab, and end as a lab's do. Their default binary is server.Binary.
func StartServers(ctx context.Context, t testing.TB, configs ...server.Config) []*server.Server {
	t.Helper()
	b := &testbed.Testbed{}
	return newSite(t, b, b.Start(ctx, configs...)).Servers
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Eventually is the function Eventually with the usual limit.
func (s *Site) Eventually(what string, check func() error) {
	s.t.Helper()
	Eventually(s.t, ovs.Patience(Timeout), what, check)
}

// Nodes returns the names of all nodes, gateways first.
func (s *Site) Nodes() []string { return s.bed.Nodes() }

// Create creates an object of a kind, for example "router".
func (s *Site) Create(ctx context.Context, kind string, body any) {
	s.t.Helper()
	check(s.t, s.Servers[0].Write(ctx, http.MethodPost, server.NetworkingPath+"/"+kind, body))
}

// PlugVM waits until a worker has a bridge, and plugs a new VM into it.
func (s *Site) PlugVM(ctx context.Context, worker, bridge string, c lab.HostConfig) *lab.Host {
	s.t.Helper()
	s.WaitBridge(ctx, worker, bridge, true)
	vm, err := s.bed.AddHost(ctx, s.bed.Node(worker), bridge, c)
	check(s.t, err)
	return vm
}

// PlugLANHost plugs a machine that is no VM into the provider LAN.
func (s *Site) PlugLANHost(ctx context.Context, c lab.HostConfig) *lab.Host {
	s.t.Helper()
	host, err := s.bed.AddLANHost(ctx, c)
	check(s.t, err)
	return host
}

// SetCombined gives a bare worker the gateway role or takes it away, and waits until the node has followed.
func (s *Site) SetCombined(ctx context.Context, worker string, on bool) {
	s.t.Helper()
	body, err := s.bed.Bare.SetGatewayRole(ctx, worker, on)
	check(s.t, err)
	check(s.t, s.Servers[0].Write(ctx, http.MethodPut, server.NodePath, body))
	s.WaitBridge(ctx, worker, lab.BrGw, on)
	s.WaitNode(ctx, worker, "COMPLETE", "")
}

// WaitNode waits until a node has a state and the reason for it.
func (s *Site) WaitNode(ctx context.Context, node, state, reason string) {
	s.t.Helper()
	s.Eventually(node+" "+state, func() error {
		n, err := s.Servers[0].ReadNode(ctx, node)
		if err == nil && (n.State != state || n.Reason != reason) {
			err = fmt.Errorf("it is %s: %q", n.State, n.Reason)
		}
		return err
	})
}

// WaitHealthy waits until all nodes are COMPLETE and report no problem.
func (s *Site) WaitHealthy(ctx context.Context) {
	s.t.Helper()
	for _, node := range s.Nodes() {
		s.WaitNode(ctx, node, "COMPLETE", "")
	}
}

// WaitBridge waits until a node has a bridge, or no longer has it.
func (s *Site) WaitBridge(ctx context.Context, node, bridge string, want bool) {
	s.t.Helper()
	s.Eventually(fmt.Sprintf("%s has %s: %t", node, bridge, want), func() error {
		bridges, err := s.bed.Node(node).Bridges(ctx)
		if err == nil && slices.Contains(bridges, bridge) != want {
			err = fmt.Errorf("it has %v", bridges)
		}
		return err
	})
}

// WaitInstalled waits until the switches have the rules that the server has computed so far.
func (s *Site) WaitInstalled(ctx context.Context) {
	s.t.Helper()
	s.Eventually("all rules are installed", func() error {
		_, err := testbed.Installed(ctx, s.Servers[0])
		return err
	})
}

// WaitSettled waits until all rules are installed, meanwhile accepts them, and they have not changed while it ran.
func (s *Site) WaitSettled(ctx context.Context, meanwhile func([]server.Flow) error) {
	s.t.Helper()
	s.Eventually("all rules are installed", func() error {
		before, err := testbed.Installed(ctx, s.Servers[0])
		if err == nil {
			err = meanwhile(before)
		}
		if err != nil {
			return err
		}
		after, err := testbed.Installed(ctx, s.Servers[0])
		if err == nil && !slices.Equal(before, after) {
			err = fmt.Errorf("they are changing: %d rules, then %d", len(before), len(after))
		}
		return err
	})
}

// FlushFlowCaches waits until packets follow the switches' rules, and not cached older ones.
func (s *Site) FlushFlowCaches(ctx context.Context) {
	s.t.Helper()
	var waits errgroup.Group
	for _, node := range s.Nodes() {
		waits.Go(func() error { return s.bed.Node(node).WaitRevalidated(ctx) })
	}
	check(s.t, waits.Wait())
}

// ServeTCP runs a TCP service of package probe until the test ends.
func ServeTCP(t testing.TB, ns *netns.NS, at netip.AddrPort) *probe.Service {
	t.Helper()
	s, err := probe.ServeTCP(ns, at)
	check(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// ServeUDP runs a UDP service of package probe until the test ends.
func ServeUDP(t testing.TB, ns *netns.NS, at netip.AddrPort) *probe.Service {
	t.Helper()
	s, err := probe.ServeUDP(ns, at)
	check(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}
