// Package measure builds two labs, such as one for kvnet and one for OVN, and samples them in turn.
package measure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/cmd/benchovn/internal/report"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/model"
)

// goalFactor multiplies the number of samples where the goals are close to the noise.
const goalFactor = 3

// Parts lists the parts of the comparison with OVN. Each gets new labs.
var Parts = []string{"paths", "small", "networks", "ports", "gateways"}

// kernelParts can be measured on the kernel datapath.
var kernelParts = []string{"paths", "peers", "distributed", "stateless"}

// Config selects what is measured.
type Config struct {
	Binary          string // of kvnet
	Earlier         string // the binary for the part "earlier"
	Parts           []string
	Path            string // selects the paths whose name contains it
	Measure         string // selects the measurements whose name contains it
	Networks, Ports []int
	Samples         int    // of each change
	Rounds          int    // of each measurement of traffic
	DumpDir         string // receives the megaflows of each path; empty: none
	IPv6Tunnels     bool
	Progress        io.Writer
}

// Validate checks the parts and sizes.
func (c Config) Validate() error {
	for _, part := range c.Parts {
		if _, ok := c.parts()[part]; !ok {
			return fmt.Errorf("unknown part %q: choose from %s", part, strings.Join(slices.Sorted(maps.Keys(c.parts())), ", "))
		}
	}
	if slices.Contains(c.Parts, "earlier") != (c.Earlier != "") {
		return errors.New(`-earlier and the part "earlier" in -only need each other`)
	}
	if len(c.selectedPaths()) == 0 {
		return fmt.Errorf("no path has %q in its name", c.Path)
	}
	if c.Samples < 1 || c.Samples > 20 || c.Rounds < 1 || c.Rounds > 100 {
		return errors.New("-samples must be from 1 to 20, and -rounds from 1 to 100")
	}
	if !ovs.InKernel() && slices.Contains(c.Parts, "peers") {
		return errors.New(`the part "peers" needs the kernel datapath: run make bench-ovn DATAPATH=kernel`)
	}
	if ovs.InKernel() && slices.ContainsFunc(c.Parts, func(name string) bool { return !slices.Contains(kernelParts, name) }) {
		return fmt.Errorf("the kernel datapath needs -only with some of %s: the other parts measure the CPU time of ovs-vswitchd, which does not forward there",
			strings.Join(kernelParts, ", "))
	}
	// The samples at one size add networks and ports, which count towards the next size.
	return errors.Join(
		checkSizes("-networks", c.Networks, len(basePortCounts), c.Samples, backend.MaxNetworks-c.Samples),
		checkSizes("-ports", c.Ports, 10, 3*c.Samples, 4*backend.MaxPortsPerNetwork),
	)
}

func checkSizes(flag string, sizes []int, lowest, step, highest int) error {
	next := lowest
	for _, size := range sizes {
		if size < next || size > highest {
			return fmt.Errorf("%s: sizes must be from %d to %d, and ascend by at least %d", flag, lowest, highest, step)
		}
		next = size + step
	}
	return nil
}

// part is one comparison of a run.
type part struct {
	sides    [2]side // subject and baseline
	gateways int
	run      func(*comparison, context.Context) error
}

func (c Config) parts() map[string]part {
	kvnet := side{name: "kvnet", binary: c.Binary}
	withOVN := [2]side{kvnet, {name: "OVN"}}
	return map[string]part{
		"paths":    {withOVN, 1, (*comparison).paths},
		"peers":    {withOVN, 1, (*comparison).newPeers},
		"small":    {withOVN, 1, (*comparison).smallSites},
		"networks": {withOVN, 1, (*comparison).networks},
		"ports":    {withOVN, 1, (*comparison).ports},
		"gateways": {withOVN, 2, (*comparison).twoGateways},
		"ipv6":     {[2]side{{name: "IPv6", binary: c.Binary, ipv6: true}, {name: "IPv4", binary: c.Binary}}, 1, (*comparison).families},
		"earlier":  {[2]side{kvnet, {name: "earlier", binary: c.Earlier}}, 1, (*comparison).versions},

		"distributed": c.distributedPart(side{name: "distributed OVN", floatingMode: backend.Distributed}, report.RatioAtMost(0.9)),
		"stateless":   c.distributedPart(side{name: "stateless OVN", floatingMode: backend.DistributedStateless}, report.LevelOrLower()),
	}
}

// Run measures the selected parts and adds their figures to a report.
func Run(ctx context.Context, c Config, r *report.Report) (err error) {
	if r.Setup, err = c.describeSetup(ctx); err != nil {
		return err
	}
	for _, name := range c.Parts {
		part, p := c.parts()[name], &comparison{Config: c, report: r, began: time.Now()}
		err := p.start(ctx, part)
		if err == nil {
			err = part.run(p, ctx)
		}
		if err := errors.Join(err, p.close()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// describeSetup names the versions that are compared, and the datapath.
func (c Config) describeSetup(ctx context.Context) (text string, err error) {
	add := func(label, program string, args ...string) {
		out, failure := exec.CommandContext(ctx, program, args...).Output()
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("read the version of %s: %w", program, failure))
		}
		line, _, _ := strings.Cut(string(out), "\n")
		text += label + line[strings.LastIndex(line, " ")+1:]
	}
	add("kvnet ", c.Binary, "version", "--client")
	if slices.Contains(c.Parts, "earlier") {
		add(" and the earlier ", c.Earlier, "version", "--client")
	}
	if slices.ContainsFunc(c.Parts, func(name string) bool { return c.parts()[name].sides[1].binary == "" }) {
		add(" and OVN ", "ovn-northd", "--version")
	}
	add(", on Open vSwitch ", "ovs-vswitchd", "--version")
	if err != nil {
		return "", err
	}
	if ovs.InKernel() {
		return text + " with the kernel datapath.", nil
	}
	return text + " with the userspace datapath.", nil
}

// comparison is two labs with the same objects. Their samples alternate, so that both see the same
// load on the machine.
type comparison struct {
	Config
	report *report.Report
	began  time.Time
	sites  []*site // subject, baseline
	// table and column say where figures are recorded.
	table, column string
	// portCounts holds the number of ports of each network.
	portCounts []int
	bare       service // see bareService
}

func (c *comparison) start(ctx context.Context, p part) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	hosts := lab.BareConfig{Gateways: p.gateways, Workers: 2}
	if c.IPv6Tunnels {
		hosts.Tunnels = model.IPv6
	}
	for _, side := range p.sides {
		s := &site{side: side}
		c.sites = append(c.sites, s)
		if err := s.start(ctx, hosts); err != nil {
			return fmt.Errorf("start %s: %w", s.name, err)
		}
	}
	c.portCounts = slices.Clone(basePortCounts)
	return nil
}

func (c *comparison) close() error {
	var errs []error
	for _, s := range c.sites {
		errs = append(errs, s.close())
	}
	return errors.Join(errs...)
}

// newNetwork and newPort allocate the next object.
func (c *comparison) newNetwork() backend.Network {
	c.portCounts = append(c.portCounts, 0)
	return backend.Network(len(c.portCounts) - 1)
}

func (c *comparison) newPort(n backend.Network, worker string) backend.Port {
	c.portCounts[n]++
	return backend.Port{Network: n, Index: c.portCounts[n] - 1, Worker: worker}
}

// row is a quantity that a sample yields.
type row struct {
	name  string
	goal  *report.Goal
	yesNo bool
	// prepares says that later samples depend on this one, so Config.Measure cannot skip it.
	prepares bool
}

// sampler takes the i-th sample at a site, and returns one value for each row.
type sampler func(ctx context.Context, s *site, i int) ([]float64, error)

// sample takes n samples at both sites in turn, and records them.
func (c *comparison) sample(ctx context.Context, n int, take sampler, rows ...row) error {
	return c.sampleWith(ctx, 1, n, take, rows)
}

// sampleTogether samples both sites at once. It suits samplers that only watch.
func (c *comparison) sampleTogether(ctx context.Context, n int, take sampler, rows ...row) error {
	return c.sampleWith(ctx, len(c.sites), n, take, rows)
}

func (c *comparison) sampleWith(ctx context.Context, atOnce, n int, take sampler, rows []row) error {
	if !c.begin(rows) {
		return nil
	}
	samples := make([][2]report.Samples, len(rows))
	for i := range n {
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(atOnce)
		for turn := range c.sites {
			side := (i + turn) % len(c.sites) // neither is always first
			g.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				values, err := take(ctx, c.sites[side], i)
				if err != nil {
					return fmt.Errorf("%s: %s: %s: %w", c.sites[side].name, c.column, rows[0].name, err)
				}
				for r := range rows {
					samples[r][side] = append(samples[r][side], values[r])
				}
				return nil
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
	}
	for r, row := range rows {
		f := c.figure(row)
		f.Subject = samples[r][0]
		f.Baseline = samples[r][1]
		c.report.Figures = append(c.report.Figures, f)
	}
	return c.recordLoad()
}

// begin reports whether a measurement is selected, and if so announces it.
func (c *comparison) begin(rows []row) bool {
	if !slices.ContainsFunc(rows, func(r row) bool { return r.prepares || strings.Contains(r.name, c.Measure) }) {
		return false
	}
	fmt.Fprintf(c.Progress, "%4.0f s  %s: %s\n", time.Since(c.began).Seconds(), c.column, rows[0].name)
	return true
}

// figure returns the figure of a row in the current table and column, without samples.
func (c *comparison) figure(r row) report.Figure {
	return report.Figure{
		Table: c.table, Case: c.column, Measure: r.name, Goal: r.goal, YesNo: r.yesNo,
		Sides: report.Sides{c.sites[0].name, c.sites[1].name},
	}
}

func (c *comparison) recordLoad() error {
	load, err := readNumber("/proc/loadavg", "")
	c.report.Load = append(c.report.Load, load)
	return err
}

// readNumber reads the first number after a label in a file.
func readNumber(file, label string) (float64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	return numberAfter(string(text), label)
}

func numberAfter(text, label string) (v float64, err error) {
	_, rest, _ := strings.Cut(text, label)
	if _, err := fmt.Sscan(rest, &v); err != nil {
		return 0, fmt.Errorf("find the number after %q: %w", label, err)
	}
	return v, nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
