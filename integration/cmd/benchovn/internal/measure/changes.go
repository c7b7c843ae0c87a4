package measure

import (
	"context"
	"time"

	"kvnet/integration/cmd/benchovn/internal/backend"
	"kvnet/integration/cmd/benchovn/internal/report"
)

// changes measures how soon traffic follows each kind of change, and what the change costs in all.
func (c *comparison) changes(ctx context.Context, newPortGoal *report.Goal) error {
	portSamples := c.Samples
	if newPortGoal != nil {
		portSamples *= goalFactor
	}
	// Objects are allocated when the first site needs them, so that skipped samples leave no gaps.
	var ports, networks []backend.Objects
	for _, change := range []struct {
		name    string
		samples int
		take    sampler
		goal    *report.Goal
	}{
		{"new port", portSamples, func(ctx context.Context, s *site, i int) ([]float64, error) {
			if i == len(ports) {
				ports = append(ports, backend.Objects{Ports: []backend.Port{c.newPort(0, backend.Worker1)}})
			}
			return s.createAndPing(ctx, ports[i], remote)
		}, newPortGoal},
		{"new network", c.Samples, func(ctx context.Context, s *site, i int) ([]float64, error) {
			if i == len(networks) {
				n := c.newNetwork()
				networks = append(networks, backend.Objects{
					Networks: []backend.Network{n}, Ports: []backend.Port{c.newPort(n, backend.Worker1), c.newPort(n, backend.Worker2)},
				})
			}
			return s.createAndPing(ctx, networks[i], networks[i].Ports[1])
		}, nil},
		{"balancer change", c.Samples, replaceMember, nil},
		{"switch restart", min(c.Samples, 3), restartSwitch, nil},
	} {
		rows := []row{{name: change.name + ", ms", goal: change.goal}, {name: change.name + ", CPU ms"}}
		if err := c.sample(ctx, change.samples, change.take, rows...); err != nil {
			return err
		}
	}
	return nil
}

// timeChange returns the time that a change takes, and the CPU time of controllers and switches
// until they are idle again.
func (s *site) timeChange(ctx context.Context, change func() error) ([]float64, error) {
	if err := s.waitIdle(ctx); err != nil {
		return nil, err
	}
	var elapsed time.Duration
	_, cpu, err := cost(s.allProcesses(), func() error {
		began := time.Now()
		if err := change(); err != nil {
			return err
		}
		elapsed = time.Since(began)
		return s.waitIdle(ctx)
	})
	return []float64{milliseconds(elapsed), milliseconds(cpu)}, err
}

// createAndPing plugs in VMs, and then times the creation of their objects until the first one
// gets a reply from the target.
func (s *site) createAndPing(ctx context.Context, o backend.Objects, target backend.Port) ([]float64, error) {
	for _, p := range o.Ports {
		if err := s.addGuest(ctx, p); err != nil {
			return nil, err
		}
	}
	if err := s.pinNeighbours(ctx, o.Ports[0], target); err != nil {
		return nil, err
	}
	return s.timeChange(ctx, func() error {
		if err := s.Create(ctx, o); err != nil {
			return err
		}
		return s.waitPing(ctx, o.Ports[0], target)
	})
}

// replaceMember times a change of the load balancer until its new member responds.
func replaceMember(ctx context.Context, s *site, _ int) ([]float64, error) {
	s.member = map[backend.Port]backend.Port{routedLocal: routedRemote, routedRemote: routedLocal}[s.member]
	return s.timeChange(ctx, func() error {
		if err := s.SetMember(ctx, s.member); err != nil {
			return err
		}
		return s.waitServer(ctx, client, backend.VIP, s.member.Name())
	})
}

// restartSwitch kills a worker's switch, and times its start until the first ping across it.
func restartSwitch(ctx context.Context, s *site, _ int) ([]float64, error) {
	// Clients back off for longer if their last connection was short.
	if err := sleep(ctx, 3*time.Second); err != nil {
		return nil, err
	}
	worker := s.Node(backend.Worker1)
	delete(s.switches, worker.Name)
	var elapsed time.Duration
	_, others, err := cost(s.allProcesses(), func() error {
		if err := worker.KillSwitch(); err != nil {
			return err
		}
		began := time.Now()
		if err := worker.StartSwitch(ctx); err != nil {
			return err
		}
		if err := s.waitPing(ctx, client, remote); err != nil {
			return err
		}
		elapsed = time.Since(began)
		if err := s.findProcesses(ctx); err != nil {
			return err
		}
		return s.waitIdle(ctx)
	})
	if err != nil {
		return nil, err
	}
	own, err := cpuTime(s.switches[worker.Name])
	return []float64{milliseconds(elapsed), milliseconds(others + own)}, err
}
