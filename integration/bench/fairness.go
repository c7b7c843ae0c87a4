package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kvnet/integration/lab"
)

// In case v, a team's VMs are members and clients of all its load balancers, and run on all workers but the last.
const (
	teamWorkers   = 100
	teamVMs       = 500
	teamBalancers = 3
	// roundGap without a write ends a round.
	roundGap = 2 * time.Second
)

// portDelays are the times from the request for a port to its rules, and the server's CPU times meanwhile.
type portDelays struct{ latency, cpu times }

func (d portDelays) String() string {
	return fmt.Sprintf("%s; server CPU %s", d.latency.list(), d.cpu.list())
}

// measureFairness measures a small tenant's new port, alone and right after a large team's first VM on a worker.
func (b *Bench) measureFairness(ctx context.Context) (figure, error) {
	workers := cmp.Or(b.Workers, teamWorkers)
	if workers < 2 {
		return figure{}, errors.New("case v needs at least 2 workers")
	}
	team := tenant{prefix: sharedPrefix, networks: 1, balancers: teamBalancers, members: teamVMs, preservesClients: true}
	other := tenant{number: 1, prefix: sharedPrefix, networks: 1}
	var alone, behind, ofTeam portDelays
	err := b.withSite(func(s *site) error {
		if err := s.startTeam(ctx, workers, team, other); err != nil {
			return err
		}
		return s.profiled(ctx, "v", s.servers, func() error {
			for i := range rounds {
				small, large := other.guest(0, 1+i, 0), team.guest(0, teamVMs+i, workers-1)
				if err := s.timePorts(ctx, timedPort{small, &alone}); err != nil {
					return err
				}
				if err := s.timePorts(ctx, timedPort{large, &ofTeam}, timedPort{small, &behind}); err != nil {
					return err
				}
			}
			return nil
		})
	})
	if err != nil {
		return figure{}, err
	}
	return figure{part: "v",
		ratio: fmt.Sprintf("another tenant's new port while a VM of a %d-VM team starts, %d workers: %s, %s of server CPU (medians, goal 100ms)",
			teamVMs, workers, short(behind.latency.median()), short(behind.cpu.median())),
		details: []string{"request to rules on its br-int: " + behind.String(), "without the team's VM: " + alone.String(), "the team's VM: " + ofTeam.String()},
	}, nil
}

func (s *site) startTeam(ctx context.Context, workers int, team, other tenant) error {
	if err := s.startFleet(ctx, workers); err != nil {
		return err
	}
	if err := s.create(ctx, append(team.resources(), other.resources()...)...); err != nil {
		return err
	}
	err := s.startGuests(ctx, teamVMs+1, func(i int) guest {
		if i == teamVMs {
			return other.guest(0, 0, 0)
		}
		return team.guest(0, i, i%(workers-1))
	})
	if err != nil {
		return err
	}
	if err := s.manageBridges(ctx); err != nil {
		return err
	}
	_, err = s.settle(ctx, (rulesOfPort+teamBalancers)*teamVMs*(workers-1), deleteHold)
	return err
}

// timedPort is a VM, and where its times go.
type timedPort struct {
	guest
	delays *portDelays
}

func (s *site) hasRules(g guest) bool { return s.hosts[g.worker].Switch(lab.BrInt).HasRulesFor(g.tap) }

// timePorts attaches VMs, creates their ports in order, and removes them again once they have rules.
func (s *site) timePorts(ctx context.Context, ports ...timedPort) error {
	for _, p := range ports {
		s.attach(p.guest)
	}
	if err := pause(ctx, roundGap/4); err != nil {
		return err
	}
	var running sync.WaitGroup
	errs := make([]error, len(ports))
	for i, p := range ports {
		created := make(chan struct{})
		running.Go(func() { errs[i] = s.timePort(ctx, p, created) })
		<-created
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for _, p := range ports {
		if err := s.delete(ctx, p.port); err != nil {
			return err
		}
		if err := eventually(ctx, "a deleted port has no rules", func() (bool, error) { return !s.hasRules(p.guest), nil }); err != nil {
			return err
		}
		s.detach(p.guest)
	}
	_, err := s.settle(ctx, 0, roundGap)
	return err
}

// timePort creates a port, closes created, and waits for the port's rules.
func (s *site) timePort(ctx context.Context, p timedPort, created chan<- struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	bridge := s.hosts[p.worker].Switch(lab.BrInt)
	seen, began := bridge.Status(), time.Now()
	before, err := cpuTimeOf(s.leader)
	err = errors.Join(err, s.create(ctx, p.port))
	close(created)
	for ; err == nil; err = pause(ctx, time.Millisecond) {
		previous := seen
		if seen = bridge.Status(); seen.FlowMods != previous.FlowMods && bridge.HasRulesFor(p.tap) {
			after, err := cpuTimeOf(s.leader)
			p.delays.latency, p.delays.cpu = append(p.delays.latency, time.Since(began)), append(p.delays.cpu, after-before)
			return err
		}
	}
	return fmt.Errorf("time port %s: %w", p.mac, err)
}
