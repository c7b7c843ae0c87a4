package bench

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// Case u is case r with tenants, two gateways, OVSDB and scattered node addresses.
const (
	networksPerTenant = 5
	membersPerTenant  = 3
)

func (b *Bench) measureRoutedFleet(ctx context.Context) (f figure, err error) {
	workers := cmp.Or(b.Workers, DefaultWorkers)
	if workers%networksPerTenant != 0 || workers < portsPerNetwork {
		return f, fmt.Errorf("%d workers: case u needs a multiple of %d, and at least %d", workers, networksPerTenant, portsPerNetwork)
	}
	ports := workers * networksPerWorker * portsPerNetwork
	fmt.Fprintf(b.Out, "(u) %d workers with %d ports behind routers:\n", workers, ports)
	err = b.withSite(func(s *site) error {
		began := time.Now()
		if err := s.writeRoutedFleet(ctx, workers, ports); err != nil {
			return err
		}
		s.report("objects written in %s", short(time.Since(began)))
		if err := s.leader.Stop(); err != nil {
			return err
		}
		s.leader.ManageBridges = true
		c, err := s.measureCost(ctx, "u", rulesOfPort*portsPerNetwork*ports, s.leader.Launch)
		if err != nil {
			return err
		}
		t, followerPeak, err := s.measureLeaderFailure(ctx, "u")
		if err != nil {
			return err
		}
		f = figure{part: "u", ratio: fmt.Sprintf("%d rules, %d MiB at peak (goal 2048), %d on a follower; "+
			"a takeover serves gateways after %s (goal 2 s), all after %s (goal 30 s), and writes %d rules (goal 0)",
			c.rules, max(c.peak(), t.usage.peak)>>20, followerPeak>>20, short(t.gateways), short(t.switches), t.flowMods)}
		return s.reportOwnUsage()
	})
	return f, err
}

func (s *site) writeRoutedFleet(ctx context.Context, workers, ports int) error {
	if err := s.startFleet(ctx, workers); err != nil {
		return err
	}
	tenants := listOf(workers*networksPerWorker/networksPerTenant, func(i int) tenant {
		return tenant{number: i, prefix: sharedPrefix, networks: networksPerTenant, balancers: 1, members: membersPerTenant}
	})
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
