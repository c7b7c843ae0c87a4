package measure

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/cmd/benchovn/internal/report"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
)

// path is a client and the address at which it reaches a server.
type path struct {
	name                    string
	from                    backend.Port
	to                      netip.Addr
	server                  string
	cpu, tunnels, megaflows *report.Goal
	passes, offloadedTCP    *report.Goal
}

var (
	switchedPath = path{name: "one network, two workers", from: client, to: remote.IP(), server: remote.Name(), cpu: report.LevelOrLower()}

	allPaths = []path{
		{name: "one network, one worker", from: client, to: local.IP(), server: local.Name()},
		switchedPath,
		{name: "routed, one worker", from: client, to: routedLocal.IP(), server: routedLocal.Name()},
		{name: "routed, two workers", from: client, to: routedRemote.IP(), server: routedRemote.Name()},
		{name: "routed, to a member", from: client, to: remoteMember.IP(), server: remoteMember.Name()},
		{name: "SNAT", from: client, to: internet, server: lab.External},
		{name: "floating IP", from: floating, to: internet, server: lab.External},
		{
			name: "load balancer", from: client, to: backend.VIP, server: remoteMember.Name(),
			cpu: report.RatioAtMost(1.1), tunnels: report.AtMost(1), megaflows: report.RatioAtMost(1),
		},
	}
)

func (c Config) selectedPaths() []path {
	return slices.DeleteFunc(slices.Clone(allPaths), func(p path) bool { return !strings.Contains(p.name, c.Path) })
}

func (s *site) serviceOf(p path) service { return s.service(p.from, p.to, p.server) }

// paths measures the cost of forwarding on each path, and then which paths need the gateway.
func (c *comparison) paths(ctx context.Context) error {
	c.table = "Paths"
	for _, p := range c.selectedPaths() {
		if err := c.measurePath(ctx, p); err != nil {
			return err
		}
	}
	return c.withoutGateway(ctx)
}

func (c *comparison) measurePath(ctx context.Context, p path) error {
	c.column = p.name
	// In userspace, the goal is for the switches' CPU time.
	var packetGoal *report.Goal
	if ovs.InKernel() {
		packetGoal = p.cpu
	}
	if err := c.compareSmallPackets(ctx, p, packetGoal); err != nil {
		return err
	}
	if err := c.compareRoundTrips(ctx, p); err != nil {
		return err
	}
	if err := c.compareTransfers(ctx, p, p.cpu); err != nil {
		return err
	}
	if err := c.sample(ctx, 1, countHops(p), row{name: "tunnels crossed", goal: p.tunnels}, row{name: "datapath passes", goal: p.passes}); err != nil {
		return err
	}
	return c.sample(ctx, 1, c.countMegaflows(p), row{name: "megaflows", goal: p.megaflows})
}

// countHops samples the tunnels and datapath passes for each packet of a transfer, in both directions.
func countHops(p path) sampler {
	return func(ctx context.Context, s *site, _ int) ([]float64, error) {
		var elapsed time.Duration
		busy, err := s.countDuring(ctx, p, func() error {
			began := time.Now()
			err := s.serviceOf(p).exchange(ctx, new(net.Dialer), paced)
			elapsed = time.Since(began)
			return err
		})
		if err != nil {
			return nil, err
		}
		// Gateways exchange BFD all the time.
		idle, err := s.countDuring(ctx, p, func() error { return sleep(ctx, elapsed) })
		// Rounding hides ARP and other stray packets.
		perPacket := func(n float64) float64 { return math.Round(10*max(n, 0)/busy.sent) / 10 }
		return []float64{perPacket(busy.tunneled - idle.tunneled), perPacket(busy.passes - idle.passes)}, err
	}
}

// countDuring returns by how much the counters grow while a function runs.
func (s *site) countDuring(ctx context.Context, p path, run func() error) (counters, error) {
	before, err := s.readCounters(ctx, p)
	if err != nil {
		return counters{}, err
	}
	if err := run(); err != nil {
		return counters{}, err
	}
	after, err := s.readCounters(ctx, p)
	return counters{after.sent - before.sent, after.tunneled - before.tunneled, after.passes - before.passes}, err
}

// counters counts the packets that both ends of a path sent, those that the nodes sent to each
// other, and the lookups in their datapaths.
type counters struct{ sent, tunneled, passes float64 }

func (s *site) readCounters(ctx context.Context, p path) (c counters, err error) {
	add := func(sum *float64) func(float64, error) {
		return func(v float64, failure error) { *sum, err = *sum+v, errors.Join(err, failure) }
	}
	add(&c.sent)(packetsSent(s.guest(p.from)))
	for _, h := range s.servers(p.server) {
		add(&c.sent)(packetsSent(h.NS))
	}
	for _, n := range s.nodes {
		add(&c.tunneled)(packetsSent(n.NS))
		stats, failure := n.Appctl(ctx, "dpctl/show")
		if failure != nil {
			return c, failure
		}
		add(&c.passes)(numberAfter(stats, "lookups: hit:"))
		add(&c.passes)(numberAfter(stats, " missed:"))
	}
	return c, err
}

// packetsSent reads the counter of eth0, which on a node leads to the other nodes.
func packetsSent(ns *netns.NS) (float64, error) {
	var text []byte
	if err := ns.Do(func() (err error) {
		text, err = os.ReadFile("/proc/thread-self/net/dev")
		return err
	}); err != nil {
		return 0, err
	}
	_, line, _ := strings.Cut(string(text), " eth0:")
	fields := strings.Fields(line)
	const txPackets = 9
	if len(fields) <= txPackets {
		return 0, fmt.Errorf("%s has no eth0", ns.Name)
	}
	return numberAfter(fields[txPackets], "")
}

// countMegaflows samples the megaflows of the site's family on all nodes after 100 short connections.
func (c *comparison) countMegaflows(p path) sampler {
	return func(ctx context.Context, s *site, _ int) ([]float64, error) {
		for _, n := range s.nodes {
			if err := n.PurgeMegaflows(ctx); err != nil {
				return nil, err
			}
		}
		for range 100 {
			if err := s.serviceOf(p).exchange(ctx, new(net.Dialer), oneByte); err != nil {
				return nil, err
			}
		}
		var dump strings.Builder
		for _, n := range s.nodes {
			flows, err := n.Appctl(ctx, "dpctl/dump-flows", "--names")
			if err != nil {
				return nil, err
			}
			fmt.Fprintf(&dump, "# %s\n%s", n.Name, flows)
		}
		if c.DumpDir != "" {
			name := strings.NewReplacer(", ", "-", " ", "-").Replace(p.name) + "." + s.name + ".txt"
			if err := os.WriteFile(filepath.Join(c.DumpDir, name), []byte(dump.String()), 0o644); err != nil {
				return nil, err
			}
		}
		family := "eth_type(0x0800)"
		if s.ipv6 {
			family = "eth_type(0x86dd)"
		}
		return []float64{float64(strings.Count(dump.String(), family))}, nil
	}
}

// withoutGateway disconnects the gateways, and tries each path that stays inside the cluster.
func (c *comparison) withoutGateway(ctx context.Context) error {
	for _, s := range c.sites {
		if err := s.Node(backend.Gateway).Unplug(ctx); err != nil {
			return err
		}
	}
	// What counts is the state after the controller has noticed.
	const patience = 5 * time.Second
	if err := sleep(ctx, patience); err != nil {
		return err
	}
	for _, p := range c.selectedPaths() {
		if p.server == lab.External {
			continue
		}
		c.column = p.name
		if err := c.sample(ctx, 1, func(ctx context.Context, s *site, _ int) ([]float64, error) {
			attempt, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			works := 0.0
			if s.serviceOf(p).wait(attempt) == nil {
				works = 1
			}
			return []float64{works}, ctx.Err()
		}, row{name: "works without the gateway", yesNo: true}); err != nil {
			return err
		}
	}
	return nil
}
