package faults

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

var threeCombined = lab.BareConfig{Workers: 3, Combined: 3}

// Each case begins with the routers on the node that it concerns.
var combinedCases = []struct {
	name string
	run  func(s combinedSite, node string)
}{
	{"tunnel link down", func(s combinedSite, node string) {
		s.failLink(node, lab.SegmentTunnels, "down", overlayVM, node)
	}},
	{"role off and on", func(s combinedSite, node string) {
		expectAlive := s.hold("")
		s.expectUndisturbedByBridges(node, func() {
			s.SetCombined(s.Ctx, node, false)
			s.waitLeft(node, s.routers...)
			expectAlive()
			s.expectNoGatewayRules(node)
			s.expectNoMove(overlayVM, func() {
				s.SetCombined(s.Ctx, node, true)
				s.waitRepaired()
			})
			expectAlive()
			s.moveTo(node)
			expectAlive()
		})
	}},
	{"external carrier lost", func(s combinedSite, node string) {
		s.expectUndisturbed(node, func() { s.failLink(node, lab.SegmentExternal, "down", overlayVM, "") })
	}},
	{"uplink passes nothing", func(s combinedSite, node string) {
		s.expectUndisturbed(node, func() { s.failLink(node, lab.SegmentExternal, "nomaster", overlayVM, "") })
	}},
	{"internal uplink passes nothing", func(s combinedSite, node string) {
		s.failLink(node, lab.SegmentProvider, "nomaster", providerVM, node)
	}},
	{"drain", func(s combinedSite, node string) {
		expectAlive := s.hold("")
		s.expectUndisturbed(node, func() {
			s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/gateways/"+node+"/drain", nil)
			defer s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/gateways/"+node+"/undrain", nil)
			s.waitLeft(node, s.routers...)
			expectAlive()
		})
	}},
	{"br-gw is deleted", func(s combinedSite, node string) {
		expectAlive := s.hold("")
		s.expectUndisturbedByBridges(node, func() {
			s.NoError(s.Node(node).Vsctl(s.Ctx, "del-br", lab.BrGw))
			s.WaitBridge(s.Ctx, node, lab.BrGw, true)
			s.waitRepaired()
			expectAlive()
		})
	}},
	// The node returns with its old rules, which still respond for the routers.
	{"all links down", func(s combinedSite, node string) {
		expectAlive := s.hold(node)
		s.NoError(s.Node(node).Unplug(s.Ctx))
		s.waitLeft(node, s.routers...)
		expectAlive()
		s.expectRejoin(expectAlive, func() { s.NoError(s.Node(node).Plug(s.Ctx)) })
	}},
}

// failLink fails a link of a node until a router has left. Connections of VMs must survive, except those of one worker.
func (s combinedSite) failLink(node, segment, how string, v routedVM, except string) {
	s.T.Helper()
	expectAlive := s.hold(except)
	s.setLink(node, segment, how)
	defer s.repair(node, segment)
	s.waitLeft(node, v)
	if segment == lab.SegmentExternal {
		s.waitLeft(node, s.routers...)
	}
	expectAlive()
	s.expectRejoin(expectAlive, func() { s.repair(node, segment) })
}

// expectRejoin checks that a node that returns takes no router and breaks no connection, and that its VMs work.
func (s combinedSite) expectRejoin(expectAlive, repair func()) {
	s.T.Helper()
	s.expectNoMove(overlayVM, func() {
		s.expectNoMove(providerVM, func() {
			repair()
			s.waitRepaired()
			expectAlive()
			for _, node := range s.Nodes() { // as an agent would; otherwise a stale flow can send SYNs to the former gateway
				s.NoError(s.Node(node).PurgeIfMegaflowsGoStale(s.Ctx))
			}
			s.hold("")()
		})
	})
}

// expectNoGatewayRules waits until br-tun has neither a port towards br-gw, nor a rule that needs one.
func (s combinedSite) expectNoGatewayRules(node string) {
	s.T.Helper()
	s.WaitInstalled(s.Ctx)
	s.Eventually("br-tun without the gateway's rules", func() error {
		ports, err := s.Node(node).Ofctl(s.Ctx, nil, "dump-ports-desc", lab.BrTun)
		if err != nil {
			return err
		}
		if strings.Contains(ports, "gw") {
			return fmt.Errorf("its ports: %s", ports)
		}
		// A port that is gone has no name.
		rules, err := s.Node(node).Ofctl(s.Ctx, []string{"--names", "--no-stats"}, "dump-flows", lab.BrTun)
		if rule := numberedPort.FindString(rules); rule != "" {
			return fmt.Errorf("it has %q", rule)
		}
		return err
	})
}

var numberedPort = regexp.MustCompile(`.*(in_port=|output:)\d.*`)

func TestThreeCombinedNodes(t *testing.T) {
	testenv.Alone(t)
	cases, routers := combinedCases, []routedVM{overlayVM, providerVM}
	if testing.Short() {
		cases, routers = cases[:1], routers[:1]
	}
	site := newCombinedSite(t, threeCombined, 0, routers...)
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s, node := site.in(t), site.Workers[i%len(site.Workers)]
			s.waitRepaired()
			s.moveTo(node)
			c.run(s, node)
		})
	}
}

// With one NIC for each node, the leader, its tunnels and its uplinks fail together.
func TestTheLeadersCombinedNodeLosesPower(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newCombinedSite(t, threeCombined, servers, overlayVM, providerVM)
	s.waitRepaired()
	i := s.leader()
	leader, node := s.Servers[i], s.Node(s.Workers[i])
	s.Servers[i], s.Servers[0] = s.Servers[0], s.Servers[i]
	s.Servers[0], s.Servers[1] = s.Servers[1], s.Servers[0]
	s.Server = s.Servers[0] // requests go to a server that survives
	s.moveTo(node.Name)
	expectAlive := s.hold(node.Name)
	survivor := s.guests[(i+1)%len(s.Workers)]
	ping, err := probe.StartPing(s.Lab.Host(survivor.name).NS, internetService.Addr(), 20*time.Millisecond)
	s.NoError(err)
	defer func() {
		t.Logf("pings from %s to the outside: longest gap %s", survivor.worker, ping.Stop().LongestGap)
	}()

	s.setLink(leader.Name, lab.SegmentManagement, "down")
	s.NoError(node.Unplug(s.Ctx))
	s.NoError(errors.Join(leader.Kill(), node.KillSwitch(), node.KillDatabase()))
	s.waitLeft(node.Name, s.routers...)
	expectAlive()

	s.expectRejoin(expectAlive, func() {
		s.repair(leader.Name, lab.SegmentManagement)
		s.NoError(node.Plug(s.Ctx))
		s.NoError(node.StartDatabase(s.Ctx))
		s.NoError(node.StartSwitch(s.Ctx))
		s.NoError(leader.Start(s.Ctx))
	})
	s.moveTo(node.Name)
	expectAlive()
}

func TestRoutersMoveBetweenDedicatedGatewaysAndCombinedNodes(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newCombinedSite(t, lab.BareConfig{Gateways: 1, Workers: 2, Combined: 1}, 0, overlayVM, providerVM)
	s.waitBFD(lab.Gateway)
	s.moveTo(lab.Gateway)
	expectAlive := s.hold("")
	s.NoError(s.Node(lab.Gateway).Unplug(s.Ctx))
	s.waitLeft(lab.Gateway, s.routers...)
	expectAlive()
	s.expectRejoin(expectAlive, func() { s.NoError(s.Node(lab.Gateway).Plug(s.Ctx)) })
	s.failLink("w1", lab.SegmentTunnels, "down", overlayVM, "w1")
}

// Neither node can tell whose link it is.
func TestTwoCombinedNodesMoveNothingForAFaultBetweenThem(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newCombinedSite(t, lab.BareConfig{Workers: 2, Combined: 2}, 0, overlayVM, providerVM)
	s.waitRepaired()
	s.moveTo("w1")
	captures := map[string]*probe.Capture{}
	for _, g := range s.guests {
		c, err := probe.StartCapture(s.Lab.Host(g.name).NS, "eth0")
		s.NoError(err)
		captures[g.name] = c
	}
	for _, node := range s.Workers {
		expectAlive := s.hold("w2")
		s.expectRejoin(expectAlive, func() {
			s.setLink(node, lab.SegmentTunnels, "down")
			s.setLink(node, lab.SegmentProvider, "nomaster")
			time.Sleep(longerThanAnyReaction)
			expectAlive()
			s.repair(node, lab.SegmentTunnels, lab.SegmentProvider)
		})
	}
	for name, c := range captures {
		frames, err := c.Stop()
		s.NoError(err)
		if slices.ContainsFunc(frames, isProbe) {
			t.Errorf("%s has received a probe", name)
		}
	}
}

func isProbe(f probe.Frame) bool { return bytes.HasPrefix(f.Data, []byte{0xfe, 0x6b}) }
