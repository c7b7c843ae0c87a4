package faults

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/model"
	"kvnet/northbound/api"
)

var (
	overlayNetwork  = testbed.Network{ID: "overlay", CIDR: "192.168.30.0/24", Type: model.NetworkVXLAN, Segment: 5001, MTU: testbed.TunnelMTU}
	providerNetwork = testbed.Network{ID: "provider", CIDR: "192.168.40.0/24", Type: model.NetworkVLAN, Segment: 140}
	internetService = netip.AddrPortFrom(netip.MustParseAddr(lab.InternetIP), 7000)
)

// routedVM is a router with SNAT and one network, and a VM on w1 behind it.
type routedVM struct {
	router  string
	network testbed.Network
	number  int
}

var (
	overlayVM  = routedVM{"r-overlay", overlayNetwork, 1}
	providerVM = routedVM{"r-provider", providerNetwork, 2}
)

func (v routedVM) routerBody() testbed.Object {
	return testbed.RouterBody(v.router, fmt.Sprintf("fa:00:00:00:01:%02x", v.number), testbed.External.ID, testbed.External.Address(100+v.number).String(), v.network.ID)
}

// linkSite is a lab with several gateways whose links can fail one by one. Unlike in a field, switches connect
// to the servers over a real network.
type linkSite struct {
	*testsite.Site
}

func newLinkSite(t testing.TB, workers, members int, vms ...routedVM) linkSite {
	t.Helper()
	return newLinkSiteOf(t, lab.BareConfig{Gateways: 2, Workers: workers}, harness.Options{Members: members}, vms...)
}

func newLinkSiteOf(t testing.TB, c lab.BareConfig, o harness.Options, vms ...routedVM) linkSite {
	t.Helper()
	ctx := harness.Context(t, time.Hour)
	o.Args = []string{"--gossip-preset", *preset}
	s := linkSite{testsite.NewEmpty(t, ctx, c, o)}
	s.WriteNodes(ctx)
	harness.ServeTCP(t, s.Lab.Host(lab.External).NS, internetService)
	// Linux would ignore an announcement for a second after the last one.
	s.NoError(s.Lab.Host(lab.External).NS.Command(ctx, "sysctl", "-q", "net.ipv4.neigh.eth0.locktime=0").Run())
	s.Create(ctx, "network", testbed.External.Body())
	s.Create(ctx, "security-group", testbed.GroupBody("open", testbed.Object{"direction": "egress"}))
	for _, v := range vms {
		mac, ip := fmt.Sprintf("fa:16:3e:00:01:%02x", v.number), v.network.Address(11).String()
		s.Create(ctx, "network", v.network.Body())
		s.Create(ctx, "port", testbed.PortBody(v.network.ID, v.network.ID, mac, ip, "w1", "open"))
		s.Create(ctx, "router", v.routerBody())
		s.PlugVM(ctx, "w1", v.network.Bridge(), v.network.Guest(v.network.ID, mac, ip))
	}
	for _, v := range vms {
		s.waitOutside(v)
	}
	return s
}

func (s linkSite) in(t *testing.T) linkSite { return linkSite{s.In(t)} }

// setLink changes the physical switch's end of a node's link: "down" takes the carrier away, and
// "nomaster" keeps it but passes nothing.
func (s linkSite) setLink(node, segment string, args ...string) {
	s.T.Helper()
	ns, intf := s.SegmentPort(node, segment)
	s.NoError(ns.IP(s.Ctx, append([]string{"link", "set", intf}, args...)...))
}

func (s linkSite) repair(node string, segments ...string) {
	s.T.Helper()
	for _, segment := range segments {
		s.setLink(node, segment, "master", segment, "up")
	}
}

// gateways returns the gateway of a router, and another one.
func (s linkSite) gateways(v routedVM) (active, standby string) {
	s.T.Helper()
	r, err := s.Router(s.Ctx, v.router)
	s.NoError(err)
	all := s.GatewayNodes()
	if r.Gateway == all[0] {
		return all[0], all[1]
	}
	return r.Gateway, all[0]
}

func (s linkSite) waitGateway(v routedVM, want string) {
	s.T.Helper()
	s.Eventually(v.router+" on "+want, func() error {
		if active, _ := s.gateways(v); active != want {
			return fmt.Errorf("it is on %q", active)
		}
		return nil
	})
}

func (s linkSite) waitOutside(v routedVM) {
	s.T.Helper()
	s.Eventually("a connection through "+v.router, func() error {
		ctx, cancel := context.WithTimeout(s.Ctx, ovs.Patience(2*time.Second))
		defer cancel()
		_, err := probe.AskTCP(ctx, s.Lab.Host(v.network.ID).NS, 0, internetService)
		return err
	})
}

// waitBFD waits until a gateway's session with w1 is up, or that of w1 with w2.
func (s linkSite) waitBFD(gateway string) {
	s.T.Helper()
	port := "bfd-0a00000b"
	if gateway == "w1" {
		port = "bfd-0a00000c"
	}
	s.Eventually("BFD of "+gateway, func() error {
		state, err := s.Node(gateway).Get(s.Ctx, "interface", port, "bfd_status:state")
		if err == nil && state != "up" {
			err = fmt.Errorf("it is %s", state)
		}
		return err
	})
}

// waitFinding waits until kvnet check says something about a node.
func (s linkSite) waitFinding(node, text string) {
	s.T.Helper()
	s.Eventually("the finding "+text, func() error {
		var report struct{ Findings []api.Finding }
		err := s.Read(s.Ctx, "/kvnet/v1/check", &report)
		if err == nil && !slices.ContainsFunc(report.Findings, func(f api.Finding) bool { return f.Subject == "node "+node && strings.Contains(f.Found, text) }) {
			err = fmt.Errorf("it finds %v", report.Findings)
		}
		return err
	})
}

// moves counts how often a leader has given a router a gateway.
func (s linkSite) moves(v routedVM) (count int) {
	s.T.Helper()
	for _, server := range s.Servers {
		log, err := os.ReadFile(server.LogFile())
		s.NoError(err)
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "router changed its gateway") && strings.Contains(line, v.router) {
				count++
			}
		}
	}
	return count
}

// expectNoMove fails the test if the router moves while f runs.
func (s linkSite) expectNoMove(v routedVM, f func()) {
	s.T.Helper()
	before := s.moves(v)
	f()
	if moved := s.moves(v) - before; moved > 0 {
		s.T.Errorf("%s has moved %d times", v.router, moved)
	}
}
