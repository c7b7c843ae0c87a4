package measure

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/cmd/benchovn/internal/report"
)

// goals are the goals at one size; nil is none.
type goals struct{ change, switchCPU, footprint *report.Goal }

// networks grows the labs by networks with two ports each. Those of every tenth are on the running workers.
func (c *comparison) networks(ctx context.Context) error {
	for _, size := range c.Networks {
		var batch backend.Objects
		for len(c.portCounts) < size {
			n := c.newNetwork()
			first, second := backend.Absent, backend.Absent
			if n%10 == 0 {
				first, second = backend.Worker1, backend.Worker2
			}
			batch.Networks = append(batch.Networks, n)
			batch.Ports = append(batch.Ports, c.newPort(n, first), c.newPort(n, second))
		}
		var g goals
		if size == GoalNetworks {
			g = goals{report.RatioAtMost(0.5), report.RatioAtMost(1.2), report.RatioAtMost(1.0 / 3)}
		}
		if err := c.measureSize(ctx, fmt.Sprint(size, " networks"), batch, g); err != nil {
			return err
		}
	}
	return nil
}

// ports grows the first tenant. Every tenth port is on a running worker.
func (c *comparison) ports(ctx context.Context) error {
	for _, size := range c.Ports {
		var batch backend.Objects
		i := 0
		for _, n := range c.portCounts[:backend.NetworksPerTenant] {
			i += n
		}
		for ; i < size; i++ {
			worker := backend.Absent
			switch i / backend.NetworksPerTenant % 20 {
			case 0:
				worker = backend.Worker1
			case 10:
				worker = backend.Worker2
			}
			batch.Ports = append(batch.Ports, c.newPort(backend.Network(i%backend.NetworksPerTenant), worker))
		}
		var g goals
		if size == GoalPorts {
			g.change = report.RatioAtMost(0.5)
		}
		if err := c.measureSize(ctx, fmt.Sprint(size, " ports"), batch, g); err != nil {
			return err
		}
	}
	return nil
}

// measureSize loads a batch, and measures the labs at rest, under traffic and during changes.
func (c *comparison) measureSize(ctx context.Context, name string, batch backend.Objects, g goals) error {
	c.table, c.column = "Sizes", name
	if err := c.sample(ctx, 1, load(batch), row{name: "load the batch, s"}, row{name: "load the batch, CPU s"}); err != nil {
		return err
	}
	if err := c.sample(ctx, min(c.Samples, 3), idle,
		row{name: "idle switch, % of a core", goal: g.switchCPU}, row{name: "idle controllers, % of a core"}); err != nil {
		return err
	}
	if err := c.sample(ctx, 1, footprint,
		row{name: "rules on a worker", goal: g.footprint}, row{name: "controllers, MiB", goal: g.footprint},
		row{name: "switch, MiB"}, row{name: "switch, descriptors"}); err != nil {
		return err
	}
	// This comes after the footprint, because a dump makes the switch grow.
	for _, s := range c.sites {
		if err := s.checkRules(ctx, batch.Ports); err != nil {
			return fmt.Errorf("%s: %s: %w", s.name, name, err)
		}
	}
	if err := c.sample(ctx, c.Samples, c.transfer(switchedPath), row{name: switchCPU, goal: g.switchCPU}); err != nil {
		return err
	}
	return c.changes(ctx, g.change)
}

// load samples the time and the CPU time until a batch is in force.
func load(batch backend.Objects) sampler {
	return func(ctx context.Context, s *site, _ int) ([]float64, error) {
		if err := s.addInterfaces(ctx, batch.Ports); err != nil {
			return nil, err
		}
		if err := s.waitIdle(ctx); err != nil {
			return nil, err
		}
		elapsed, cpu, err := cost(s.allProcesses(), func() error {
			if err := s.Create(ctx, batch); err != nil {
				return err
			}
			return s.waitIdle(ctx)
		})
		return []float64{elapsed.Seconds(), cpu.Seconds()}, err
	}
}

// checkRules checks that ports count even if their worker does not run: the gateway has a rule for
// each, and the client's worker for each in its network.
func (s *site) checkRules(ctx context.Context, ports []backend.Port) error {
	for _, node := range []string{backend.Gateway, backend.Worker1} {
		bridges, err := s.Node(node).Bridges(ctx)
		if err != nil {
			return err
		}
		macs := map[string]bool{}
		for _, bridge := range bridges {
			rules, err := s.Node(node).Appctl(ctx, "bridge/dump-flows", bridge)
			if err != nil {
				return err
			}
			for _, mac := range portMAC.FindAllString(rules, -1) {
				macs[mac] = true
			}
		}
		for _, p := range ports {
			if (node == backend.Gateway || p.Network == client.Network) && !macs[p.MAC()] {
				return fmt.Errorf("%s has no rule for port %s", node, p.Name())
			}
		}
	}
	return nil
}

var portMAC = regexp.MustCompile(`fa(:[0-9a-f]{2}){5}`)

// idle samples the CPU use of a worker's switch, and of the controllers.
func idle(ctx context.Context, s *site, _ int) ([]float64, error) {
	var switchTime time.Duration
	elapsed, controllerTime, err := cost(s.controllers, func() (err error) {
		_, switchTime, err = cost([]process{s.switches[backend.Worker1]}, func() error { return sleep(ctx, 5*time.Second) })
		return err
	})
	return []float64{100 * switchTime.Seconds() / elapsed.Seconds(), 100 * controllerTime.Seconds() / elapsed.Seconds()}, err
}

// footprint samples a worker's rules, the controllers' memory, and the memory and descriptors of a worker's switch.
func footprint(ctx context.Context, s *site, _ int) ([]float64, error) {
	stats, err := s.Node(backend.Worker1).Appctl(ctx, "memory/show")
	if err != nil {
		return nil, err
	}
	rules, err := numberAfter(stats, "rules:")
	if err != nil {
		return nil, err
	}
	controllers, err := memoryMiB(s.controllers...)
	if err != nil {
		return nil, err
	}
	vswitchd := s.switches[backend.Worker1]
	memory, err := memoryMiB(vswitchd)
	if err != nil {
		return nil, err
	}
	descriptors, err := os.ReadDir(vswitchd.file("fd"))
	return []float64{rules, controllers, memory, float64(len(descriptors))}, err
}
