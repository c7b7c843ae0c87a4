package faults

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// linkFault is a failure of some links of a gateway.
type linkFault struct {
	name     string
	vm       routedVM // that it cuts off
	segments []string
	how      string // see linkSite.setLink
	finding  string // of kvnet check
	goal     time.Duration
}

const (
	quickGap = 500 * time.Millisecond
	slowGap  = 3 * time.Second
)

var linkFaults = []linkFault{
	{"tunnel link down", overlayVM, []string{lab.SegmentTunnels}, "down", "reaches no worker through its tunnels", quickGap},
	{"external carrier lost", overlayVM, []string{lab.SegmentExternal}, "down", "eth2 to physical network external is down", quickGap},
	{"all links down", overlayVM, []string{lab.SegmentManagement, lab.SegmentTunnels, lab.SegmentExternal, lab.SegmentProvider}, "down", "", quickGap},
	{"tunnel link passes nothing", overlayVM, []string{lab.SegmentTunnels}, "nomaster", "reaches no worker through its tunnels", quickGap},
	{"tunnel and control links down", overlayVM, []string{lab.SegmentTunnels, lab.SegmentManagement}, "down", "", quickGap},
	{"uplink passes nothing", overlayVM, []string{lab.SegmentExternal}, "nomaster", "upstream router " + lab.PeerIP + " does not respond", slowGap},
	{"internal carrier lost", providerVM, []string{lab.SegmentProvider}, "down", "eth1 to physical network flt is down", quickGap},
	{"internal uplink passes nothing", providerVM, []string{lab.SegmentProvider}, "nomaster", "receives nothing from the workers in network provider", slowGap},
}

// inject fails all links with one command.
func (f linkFault) inject(s linkSite, gateway string) {
	s.T.Helper()
	var commands strings.Builder
	ns, _ := s.SegmentPort(gateway, f.segments[0])
	for _, segment := range f.segments {
		_, intf := s.SegmentPort(gateway, segment)
		fmt.Fprintln(&commands, "link set", intf, f.how)
	}
	s.NoError(ns.Batch(s.Ctx, commands.String()))
}

// waitRepaired waits until all gateways work.
func (s linkSite) waitRepaired() {
	s.T.Helper()
	s.WaitHealthy(s.Ctx)
	for _, gateway := range s.GatewayNodes() {
		s.waitBFD(gateway)
	}
	// TCP backs off, so a control connection recovers seconds after its link, and each direction at its own time.
	for _, server := range s.Servers {
		s.Eventually("no control connection retransmits", func() error {
			out, err := server.NS.Command(s.Ctx, "ss", "-Hti", "state", "established", "sport", "6653").Output()
			if strings.Contains(string(out), "backoff:") {
				err = fmt.Errorf("server %s has:\n%s", server.Name, out)
			}
			return err
		})
	}
	s.Eventually("all switches respond", func() error {
		var report struct {
			Switches []struct{ ID, LastError string }
		}
		err := s.Read(s.Ctx, "/kvnet/v1/switches?leader=true", &report)
		for _, sw := range report.Switches {
			if strings.Contains(sw.LastError, "unresponsive") {
				err = fmt.Errorf("%s: %s", sw.ID, sw.LastError)
			}
		}
		return err
	})
	s.WaitInstalled(s.Ctx)
}

// The router moves with its connections, and does not move back.
func TestRouterLeavesAGatewayWhoseLinkFails(t *testing.T) {
	testenv.Alone(t)
	cases, vms := linkFaults, []routedVM{overlayVM, providerVM}
	if testing.Short() {
		cases, vms = cases[:1], vms[:1]
	}
	site := newLinkSite(t, 1, 0, vms...)
	site.waitRepaired()
	site.expectBFDPortIsForwarded(overlayVM)
	for _, f := range cases {
		t.Run(f.name, func(t *testing.T) {
			s := site.in(t)
			s.waitRepaired()
			s.waitOutside(f.vm)
			active, standby := s.gateways(f.vm)
			connection, err := probe.OpenTCP(s.Ctx, s.Lab.Host(f.vm.network.ID).NS, internetService)
			s.NoError(err)
			defer connection.Close()

			f.inject(s, active)
			defer s.repair(active, f.segments...)
			s.waitGateway(f.vm, standby)
			s.waitOutside(f.vm)
			s.NoError(connection.Echo("still there", ovs.Patience(soon)))
			if f.finding != "" {
				s.waitFinding(active, f.finding)
			}
			s.expectNoMove(f.vm, func() {
				s.repair(active, f.segments...)
				s.waitRepaired()
				s.waitOutside(f.vm)
			})
		})
	}
}

// What looks like BFD is ordinary traffic if a VM sends or gets it, so it never reaches a session.
func (s linkSite) expectBFDPortIsForwarded(v routedVM) {
	s.T.Helper()
	service := netip.AddrPortFrom(internetService.Addr(), bfdPort)
	harness.ServeUDP(s.T, s.Lab.Host(lab.External).NS, service)
	s.Eventually("a reply from and to the port of BFD", func() error {
		ctx, cancel := context.WithTimeout(s.Ctx, ovs.Patience(2*time.Second))
		defer cancel()
		return probe.AskUDP(ctx, s.Lab.Host(v.network.ID).NS, bfdPort, service)
	})
}

const bfdPort = 3784

// longerThanAnyReaction is how long a test watches a router that must stay.
const longerThanAnyReaction = 4 * time.Second

func TestFaultsThatMoveNoRouter(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	site, v := newLinkSite(t, 2, 0, overlayVM), overlayVM
	run := func(name string, f func(s linkSite, active, standby string)) {
		t.Run(name, func(t *testing.T) {
			s := site.in(t)
			s.waitRepaired()
			active, standby := s.gateways(v)
			s.expectNoMove(v, func() {
				f(s, active, standby)
				s.waitRepaired()
				s.waitOutside(v)
			})
		})
	}
	for _, segment := range []string{lab.SegmentTunnels, lab.SegmentExternal} {
		for _, how := range []string{"down", "nomaster"} {
			run(fmt.Sprintf("both gateways: %s %s", segment, how), func(s linkSite, active, standby string) {
				s.setLink(standby, segment, how)
				s.setLink(active, segment, how)
				time.Sleep(longerThanAnyReaction)
				s.repair(active, segment)
				s.repair(standby, segment)
			})
		}
	}
	run("a network that it does not use", func(s linkSite, active, _ string) {
		s.setLink(active, lab.SegmentProvider, "down")
		s.WaitNode(s.Ctx, active, "INCOMPLETE", "interface eth1 to physical network flt is down")
		time.Sleep(longerThanAnyReaction)
		s.waitOutside(v)
		s.repair(active, lab.SegmentProvider)
	})
	run("a worker's tunnel link", func(s linkSite, _, _ string) {
		s.setLink("w2", lab.SegmentTunnels, "down")
		time.Sleep(longerThanAnyReaction)
		s.repair("w2", lab.SegmentTunnels)
	})
	run("a worker's uplink", func(s linkSite, _, _ string) {
		s.setLink("w2", lab.SegmentProvider, "down")
		s.WaitNode(s.Ctx, "w2", "COMPLETE", "interface eth1 to physical network flt is down")
		s.waitFinding("w2", "eth1 to physical network flt is down")
		s.repair("w2", lab.SegmentProvider)
	})
	run("BFD alone", func(s linkSite, active, _ string) {
		for _, state := range []string{"false", "normal"} {
			_, err := s.Node(active).Appctl(s.Ctx, "bfd/set-forwarding", state)
			s.NoError(err)
			time.Sleep(longerThanAnyReaction / 2)
		}
	})
	run("the control link", func(s linkSite, active, _ string) {
		s.setLink(active, lab.SegmentManagement, "down")
		time.Sleep(longerThanAnyReaction)
		s.waitOutside(v)
		s.repair(active, lab.SegmentManagement)
	})
	run("the control link, until its connections time out", func(s linkSite, active, _ string) {
		s.setLink(active, lab.SegmentManagement, "down")
		s.Eventually(active+" INCOMPLETE", func() error {
			n, err := s.Servers[0].ReadNode(s.Ctx, active)
			if err == nil && n.State != "INCOMPLETE" {
				err = fmt.Errorf("it is %s", n.State)
			}
			return err
		})
		time.Sleep(2 * longerThanAnyReaction)
		s.waitOutside(v)
		s.repair(active, lab.SegmentManagement)
	})
	run("a stalled switch", func(s linkSite, active, _ string) {
		began := time.Now()
		s.NoError(s.Node(active).PauseSwitch())
		time.Sleep(800 * time.Millisecond)
		s.NoError(s.Node(active).ResumeSwitch())
		if took := time.Since(began); took > 1500*time.Millisecond {
			s.T.Skipf("the pause took %s, and after 2 s a switch counts as dead", took)
		}
	})
	run("a stalled server", func(s linkSite, _, _ string) {
		s.NoError(s.Signal(syscall.SIGSTOP))
		time.Sleep(time.Second)
		s.NoError(s.Signal(syscall.SIGCONT))
	})
	run("a restart of the server", func(s linkSite, _, _ string) {
		s.NoError(s.Stop())
		s.NoError(s.Start(s.Ctx))
		time.Sleep(longerThanAnyReaction)
	})
}

// Both gateways are INCOMPLETE, for a network that the router does not use.
func TestASharedFaultDoesNotBlockFailover(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newLinkSite(t, 1, 0, overlayVM)
	active, standby := s.gateways(overlayVM)
	for _, gateway := range s.Gateways {
		s.setLink(gateway, lab.SegmentProvider, "down")
		s.WaitNode(s.Ctx, gateway, "INCOMPLETE", "interface eth1 to physical network flt is down")
	}
	s.NoError(s.Node(active).Unplug(s.Ctx))
	s.waitGateway(overlayVM, standby)
	s.waitOutside(overlayVM)
}
