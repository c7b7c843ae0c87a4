// Package measure builds one lab for kvnet and one for OVN, and samples them in turn.
package measure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/cmd/benchovn/internal/report"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
)

// The sizes at which the goals apply.
const (
	GoalNetworks = 500
	GoalPorts    = 2000
)

// Parts lists the parts of a run. Each gets new labs.
var Parts = []string{"paths", "networks", "ports"}

// Config selects what is measured.
type Config struct {
	Binary          string // of kvnet
	Parts           []string
	Path            string // selects the paths whose name contains it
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
		checkSizes("-networks", c.Networks, backend.NetworksPerTenant, c.Samples, backend.MaxNetworks-c.Samples),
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
	parts := map[string]func(*comparison, context.Context) error{
		"paths": (*comparison).paths, "networks": (*comparison).networks, "ports": (*comparison).ports,
	}
	for _, name := range c.Parts {
		p := &comparison{Config: c, report: r, began: time.Now()}
		err := p.start(ctx)
		if err == nil {
			err = parts[name](p, ctx)
		}
		if err := errors.Join(err, p.close()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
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

func (c *comparison) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, s := range []*site{
		{name: "kvnet", startBackend: func(ctx context.Context, l *lab.Bare) (backend.Backend, error) {
			return backend.StartKvnet(ctx, l, c.Binary)
		}},
		{name: "OVN", startBackend: backend.StartOVN},
	} {
		c.sites = append(c.sites, s)
		if err := s.start(ctx); err != nil {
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
}

// sampler takes the i-th sample at a site, and returns one value for each row.
type sampler func(ctx context.Context, s *site, i int) ([]float64, error)

// sample takes n samples at both sites in turn, and records them.
func (c *comparison) sample(ctx context.Context, n int, take sampler, rows ...row) error {
	fmt.Fprintf(c.Progress, "%4.0f s  %s: %s\n", time.Since(c.began).Seconds(), c.column, rows[0].name)
	samples := make([][2]report.Samples, len(rows))
	for i := range n {
		for side, s := range c.sites {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			values, err := take(ctx, s, i)
			cancel()
			if err != nil {
				return fmt.Errorf("%s: %s: %s: %w", s.name, c.column, rows[0].name, err)
			}
			for r := range rows {
				samples[r][side] = append(samples[r][side], values[r])
			}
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
