package faults

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

const (
	churnTime = 10 * time.Minute
	busyLoops = 2
)

// holdDown is a little more than the time for which a repaired gateway attracts no router.
const holdDown = 6 * time.Second

// BenchmarkGaps injects each link fault as often as -kills says, with one server and with
// three, and prints the longest time without a reply to a ping through the router.
func BenchmarkGaps(b *testing.B) {
	table := []string{fmt.Sprintf("%-36s %7s %3s %8s %8s %8s", "", "servers", "n", "median", "worst", "goal")}
	for _, members := range []int{1, servers} {
		b.Run(fmt.Sprint(members, "-servers"), func(b *testing.B) {
			s := newLinkSite(b, 2, members, overlayVM, providerVM)
			for _, f := range linkFaults {
				b.Run(f.name, func(b *testing.B) {
					var gaps []time.Duration
					for range *kills {
						gaps = append(gaps, linkSite{s.In(b)}.gap(f))
					}
					verdict := "reached"
					if median(gaps) > f.goal {
						verdict = "MISSED"
					}
					table = append(table, fmt.Sprintf("%-36s %7d %3d %8s %8s %8s %s", f.name, members, len(gaps), median(gaps), slices.Max(gaps).Round(time.Millisecond), f.goal, verdict))
				})
			}
		})
	}
	b.Logf("\n%s", strings.Join(table, "\n"))
}

// BenchmarkDeadGateway measures that gap in a quiet cluster, and while a policy over the VM and 200 more ports is edited without pause.
func BenchmarkDeadGateway(b *testing.B) {
	dead := linkFaults[slices.IndexFunc(linkFaults, func(f linkFault) bool { return f.name == "all links down" })]
	s := newLinkSiteOf(b, lab.BareConfig{Gateways: 2, Workers: 2}, harness.Options{Members: 1, SecurityGroups: server.Default}, overlayVM)
	for _, port := range testbed.IdlePorts(overlayNetwork, "w1") {
		s.Create(s.Ctx, "port", port)
	}
	s.Create(s.Ctx, "firewall-policy", testbed.DenyBody("list", overlayNetwork.ID, 20))
	edit := func(ctx context.Context) {
		for i := 0; ctx.Err() == nil; i++ {
			status, body, err := s.Do(s.Ctx, http.MethodPut, server.ObjectPath("firewall-policy", "list"), testbed.DenyBody("list", overlayNetwork.ID, 21+i%50))
			if err != nil || status != http.StatusOK {
				b.Errorf("edit the policy: %d %s, %v", status, body, err)
				return
			}
		}
	}
	for name, load := range map[string][]func(context.Context){"quiet": nil, "edits": {edit}} {
		b.Run(name, func(b *testing.B) {
			var gaps []time.Duration
			for range *kills {
				gaps = append(gaps, linkSite{s.In(b)}.gap(dead, load...))
			}
			b.Log(gaps)
			b.ReportMetric(1000*median(gaps).Seconds(), "ms/gap")
		})
	}
}

// gap measures one fault. Each load runs from just before it until the end.
func (s linkSite) gap(f linkFault, load ...func(context.Context)) time.Duration {
	s.waitRepaired()
	time.Sleep(holdDown)
	active, standby := s.gateways(f.vm)
	ping, err := probe.StartPing(s.Lab.Host(f.vm.network.ID).NS, internetService.Addr(), 10*time.Millisecond)
	s.NoError(err)
	stop := sync.OnceValue(ping.Stop)
	defer stop()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(s.Ctx)
	defer cancel()
	for _, run := range load {
		running.Go(func() { run(ctx) })
	}
	waitReplies := func() {
		before := ping.Answered()
		s.Eventually("replies", func() error {
			if got := ping.Answered() - before; got < 50 {
				return fmt.Errorf("only %d", got)
			}
			return nil
		})
	}
	waitReplies()
	f.inject(s, active)
	defer s.repair(active, f.segments...)
	s.waitGateway(f.vm, standby)
	waitReplies()
	return stop().LongestGap
}

// BenchmarkChurn creates and deletes networks, routers and ports on a busy machine. No router may move.
func BenchmarkChurn(b *testing.B) {
	s := newLinkSite(b, 2, servers, overlayVM, providerVM)
	s.waitRepaired()
	for range busyLoops {
		loop := exec.Command("sh", "-c", "while :; do :; done")
		s.NoError(netns.Spawn(loop))
		b.Cleanup(func() { _, _ = loop.Process.Kill(), loop.Wait() })
	}
	writes := 0
	s.expectNoMove(overlayVM, func() {
		s.expectNoMove(providerVM, func() {
			for end := time.Now().Add(churnTime); time.Now().Before(end); {
				writes += s.churnOnce()
			}
		})
	})
	flaps, err := s.Node(lab.Gateway).Get(s.Ctx, "interface", "bfd-0a00000b", "bfd_status:flap_count")
	s.NoError(err)
	b.Logf("%d writes in %s; one BFD session has changed its state %s times", writes, churnTime, flaps)
}

// churnOnce returns the number of its writes.
func (s linkSite) churnOnce() int {
	n := testbed.Network{ID: "churn", CIDR: "192.168.50.0/24", Type: model.NetworkVXLAN, Segment: 5050, MTU: testbed.TunnelMTU}
	s.Create(s.Ctx, "network", n.Body())
	s.Create(s.Ctx, "router", testbed.RouterBody("churn", "fa:00:00:00:02:01", testbed.External.ID, testbed.External.Address(150).String(), n.ID))
	var paths []string
	for i := range 50 {
		mac := fmt.Sprintf("fa:16:3e:00:02:%02x", i)
		s.Create(s.Ctx, "port", testbed.PortBody(fmt.Sprint("churn", i), n.ID, mac, n.Address(20+i).String(), s.Workers[i%len(s.Workers)], "open"))
		paths = append(paths, server.ObjectPath("port", mac))
	}
	paths = append(paths, server.ObjectPath("router", "churn"), server.ObjectPath("network", n.ID))
	for _, path := range paths {
		s.Must(s.Ctx, http.MethodDelete, path, nil)
	}
	return 2 * len(paths)
}
