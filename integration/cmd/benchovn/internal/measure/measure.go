// Package measure builds one lab for kvnet and one for OVN, and samples them in turn.
package measure

import (
	"context"
	"errors"
	"fmt"
	"io"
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
)

// goalFactor multiplies the number of samples where the goals are close to the noise.
const goalFactor = 3

// Parts lists the parts of a run. Each gets new labs.
var Parts = []string{"paths", "networks", "ports", "gateways"}

// Config selects what is measured.
type Config struct {
	Binary          string // of kvnet
	Parts           []string
	Path            string // selects the paths whose name contains it
	Measure         string // selects the measurements whose name contains it
	Networks, Ports []int
	Samples         int
	Megabytes       int    // of one transfer
	DumpDir         string // receives the megaflows of each path; empty: none
	Progress        io.Writer
}

// Validate checks the parts and sizes.
func (c Config) Validate() error {
	for _, part := range c.Parts {
		if !slices.Contains(Parts, part) {
			return fmt.Errorf("unknown part %q: choose from %s", part, strings.Join(Parts, ", "))
		}
	}
	if len(c.selectedPaths()) == 0 {
		return fmt.Errorf("no path has %q in its name", c.Path)
	}
	if c.Samples < 1 || c.Samples > 20 || c.Megabytes < 1 {
		return errors.New("-samples must be from 1 to 20, and -mb at least 1")
	}
	if ovs.InKernel() {
		return errors.New("only the userspace datapath is supported: it forwards in the process whose CPU time is measured")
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

// Run measures the selected parts and adds their figures to a report.
func Run(ctx context.Context, c Config, r *report.Report) error {
	parts := map[string]struct {
		gateways int
		run      func(*comparison, context.Context) error
	}{
		"paths": {1, (*comparison).paths}, "networks": {1, (*comparison).networks}, "ports": {1, (*comparison).ports},
		"gateways": {2, (*comparison).twoGateways},
	}
	var err error
	if r.Setup, err = describeSetup(ctx, c.Binary); err != nil {
		return err
	}
	for _, name := range c.Parts {
		p := &comparison{Config: c, report: r, began: time.Now()}
		err := p.start(ctx, parts[name].gateways)
		if err == nil {
			err = parts[name].run(p, ctx)
		}
		if err := errors.Join(err, p.close()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// describeSetup names the versions that are compared, and the datapath.
func describeSetup(ctx context.Context, binary string) (string, error) {
	var versions []any
	for _, command := range [][]string{{binary, "version", "--client"}, {"ovn-northd", "--version"}, {"ovs-vswitchd", "--version"}} {
		out, err := exec.CommandContext(ctx, command[0], command[1:]...).Output()
		if err != nil {
			return "", fmt.Errorf("read the version of %s: %w", command[0], err)
		}
		line, _, _ := strings.Cut(string(out), "\n")
		versions = append(versions, line[strings.LastIndex(line, " ")+1:])
	}
	return fmt.Sprintf("kvnet %s and OVN %s, both on Open vSwitch %s with the userspace datapath.", versions...), nil
}

// comparison is two labs with the same objects. Their samples alternate, so that both see the same
// load on the machine.
type comparison struct {
	Config
	report *report.Report
	began  time.Time
	sites  []*site // kvnet, OVN
	// table and column say where figures are recorded.
	table, column string
	// portCounts holds the number of ports of each network.
	portCounts []int
}

func (c *comparison) start(ctx context.Context, gateways int) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, s := range []*site{
		{name: "kvnet", startBackend: func(ctx context.Context, l *lab.Bare) (backend.Backend, error) {
			return backend.StartKvnet(ctx, l, c.Binary)
		}},
		{name: "OVN", startBackend: backend.StartOVN},
	} {
		c.sites = append(c.sites, s)
		if err := s.start(ctx, gateways); err != nil {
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
	if !slices.ContainsFunc(rows, func(r row) bool { return r.prepares || strings.Contains(r.name, c.Measure) }) {
		return nil
	}
	fmt.Fprintf(c.Progress, "%4.0f s  %s: %s\n", time.Since(c.began).Seconds(), c.column, rows[0].name)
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
		c.report.Figures = append(c.report.Figures, report.Figure{
			Table: c.table, Case: c.column, Measure: row.name, Kvnet: samples[r][0], OVN: samples[r][1], Goal: row.goal, YesNo: row.yesNo,
		})
	}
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

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
