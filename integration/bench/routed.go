package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"kvnet/integration/internal/ratios"
)

// Case u is case r with tenants, two gateways, OVSDB and scattered node addresses.
// With Bench.Gateways, it has agents and the node egress instead of those two.
const (
	networksPerTenant = 5
	membersPerTenant  = 3
	// newVMs start during the takeover.
	newVMs = 3
)

// memoryLimit is the servers' GOMEMLIMIT: that of a container of 3 GiB for the large fleet, and in proportion for others.
// With more room, a small fleet would hide what garbage costs a large one.
func memoryLimit(workers int) string {
	const empty, large = 64, 2611 // MiB
	return cmp.Or(os.Getenv("GOMEMLIMIT"), fmt.Sprintf("%dMiB", empty+(large-empty)*workers/largeFleet))
}

// routedCost is the result of case u for one binary.
type routedCost struct {
	cost
	follower usage
	takeover takeover
}

// measureRoutedFleet returns the figures that it has got, even with an error.
func (b *Bench) measureRoutedFleet(ctx context.Context) ([]figure, error) {
	workers := cmp.Or(b.Workers, DefaultWorkers)
	if workers%networksPerTenant != 0 || workers < portsPerNetwork {
		return nil, fmt.Errorf("%d workers: case u needs a multiple of %d, and at least %d", workers, networksPerTenant, portsPerNetwork)
	}
	if b.Gateways < 0 || b.Gateways > workers {
		return nil, fmt.Errorf("%d gateways: case u has %d workers that can be gateways", b.Gateways, workers)
	}
	var err error
	table := ratios.Compare(b.Binary, b.Earlier, func(name, binary string) []ratios.Figure {
		debug.FreeOSMemory()
		run := *b
		run.Binary = binary
		c, runErr := run.runRoutedFleet(ctx, "u-"+name, workers)
		err = errors.Join(err, runErr)
		return c.figures(b.Gateways > 0)
	})
	return []figure{{part: "u", ratio: fmt.Sprintf("the leader of %d workers:", workers), details: strings.Split(table, "\n")}}, err
}

func (b *Bench) runRoutedFleet(ctx context.Context, name string, workers int) (c routedCost, err error) {
	ports := workers * networksPerWorker * portsPerNetwork
	limit := "GOMEMLIMIT=" + memoryLimit(workers)
	fmt.Fprintf(b.Out, "(u) %d workers with %d ports behind routers, %s with %s:\n", workers, ports, b.Binary, limit)
	err = b.withSite(func(s *site) error {
		s.env = []string{limit, "GOGC="} // each binary paces its own collector
		s.egressWorkers = b.Gateways
		began := time.Now()
		if err := s.writeRoutedFleet(ctx, workers, ports); err != nil {
			return err
		}
		guests, err := s.writeSmallTenant(ctx, workers)
		if err != nil {
			return err
		}
		s.report("objects written in %s", short(time.Since(began)))
		if err := s.leader.Stop(); err != nil {
			return err
		}
		s.enableBridges(s.leader)
		s.restartAgents(ctx)
		c.cost, err = s.measureCost(ctx, name, rulesOfPort*portsPerNetwork*ports, s.leader.Launch)
		if c.rules == 0 { // there is nothing to take over
			return err
		}
		return errors.Join(err, s.failed("takeover", s.measureLeaderFailure(ctx, name, &c, guests)), s.reportOwnUsage())
	})
	return c, err
}

// measureLeaderFailure adds followers, kills the leader, and starts VMs.
func (s *site) measureLeaderFailure(ctx context.Context, name string, c *routedCost, guests []guest) (err error) {
	var joined bool
	joinErr := s.withoutMoves(name+"-followers", func() error {
		err := s.addFollowers(ctx)
		joined = err == nil
		return err
	})
	if !joined {
		return joinErr
	}
	for _, m := range s.followers() {
		u, err := usageOf(m)
		if err != nil {
			return err
		}
		if u.live, err = s.liveHeap(ctx, name+"-follower", m); err != nil {
			return err
		}
		s.report("follower %s: %s", m.Name, u)
		if u.peak > c.follower.peak {
			c.follower = u
		}
	}
	err = s.withoutMoves(name+"-takeover", func() (err error) {
		c.takeover, err = s.measureTakeover(ctx, name+"-takeover", s.followers(), s.leader.Kill, guests)
		return err
	})
	return errors.Join(joinErr, err)
}

// writeSmallTenant starts a tenant's VMs on a few workers across the fleet, and returns a further VM for each of those.
func (s *site) writeSmallTenant(ctx context.Context, workers int) ([]guest, error) {
	t := tenant{number: routedTenants(workers), prefix: sharedPrefix, networks: 1, nodeEgress: s.hasAgents()}
	guests := listOf(2*newVMs, func(i int) guest { return t.guest(0, i, (1+i%newVMs)*workers/(1+newVMs)) })
	if err := s.create(ctx, t.resources()...); err != nil {
		return nil, err
	}
	return guests[newVMs:], s.startGuests(ctx, newVMs, func(i int) guest { return guests[i] })
}

func (s *site) writeRoutedFleet(ctx context.Context, workers, ports int) error {
	if err := s.startFleet(ctx, workers); err != nil {
		return err
	}
	tenants := listOf(routedTenants(workers), s.routedTenant)
	for _, t := range tenants {
		if err := s.create(ctx, t.resources()...); err != nil {
			return err
		}
	}
	return s.startGuests(ctx, ports, func(i int) guest {
		n := i / portsPerNetwork
		return tenants[n/networksPerTenant].guest(n%networksPerTenant, i%portsPerNetwork, i%workers)
	})
}

func routedTenants(workers int) int { return workers * networksPerWorker / networksPerTenant }

func (s *site) routedTenant(i int) tenant {
	return tenant{number: i, prefix: sharedPrefix, networks: networksPerTenant, balancers: 1, members: membersPerTenant, nodeEgress: s.hasAgents()}
}
