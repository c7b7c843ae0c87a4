package bench

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// In case w, tenant n has VMs on churnSpread workers from worker n on. So the oldest worker is empty
// when the oldest tenant has left, and each step replaces both.
const (
	churnTenants  = 10
	churnNetworks = 2
	churnSpread   = 3
	// churnInterval is the pause after a write. It is short enough to fill the event history before baselineMinute.
	churnInterval = 25 * time.Millisecond
	// baselineMinute is when caches and the store's history have reached their size.
	baselineMinute = 10
)

// measureChurn keeps replacing tenants and workers, and compares the last live heap with that of baselineMinute.
func (b *Bench) measureChurn(ctx context.Context) (figure, error) {
	minutes := max(1, int(cmp.Or(b.Churn, time.Hour)/time.Minute))
	fmt.Fprintf(b.Out, "(w) replacing %d tenants and their workers for %d min:\n", churnTenants, minutes)
	var heaps []float64
	err := b.withSite(func(s *site) (err error) {
		c := churn{site: s}
		if err := c.populate(ctx); err != nil {
			return err
		}
		began := time.Now()
		for minute := 1; minute <= minutes; minute++ {
			live, err := c.runUntil(ctx, minute, began.Add(time.Duration(minute)*time.Minute))
			if err != nil {
				return err
			}
			heaps = append(heaps, live)
		}
		return nil
	})
	if err != nil {
		return figure{}, err
	}
	baseline := baselineMinute
	if minutes <= baselineMinute {
		baseline = 1
	}
	return figure{part: "w", ratio: fmt.Sprintf("the live heap of minute %d is %.2f times that of minute %d (goal 1.10, from minute %d to 60)",
		minutes, heaps[minutes-1]/heaps[baseline-1], baseline, baselineMinute)}, nil
}

type churn struct {
	*site
	interval     time.Duration
	oldest, next int // tenants
}

func churnTenant(n int) (resources []resource, guests []guest) {
	t := tenant{number: n, prefix: sharedPrefix + uint32(n*churnNetworks)<<10, networks: churnNetworks, balancers: 1, members: churnSpread}
	resources = t.resources()
	for i := range churnNetworks * churnSpread {
		g := t.guest(i/churnSpread, i%churnSpread, n+i%churnSpread)
		resources, guests = append(resources, g.port), append(guests, g)
	}
	return resources, guests
}

func (c *churn) populate(ctx context.Context) error {
	if err := c.startFleet(ctx, churnSpread-1); err != nil {
		return err
	}
	for range churnTenants {
		if err := c.add(ctx); err != nil {
			return err
		}
	}
	c.interval = churnInterval
	return c.manageBridges(ctx)
}

// runUntil makes whole steps, so that the population is the same whenever it returns the live heap.
func (c *churn) runUntil(ctx context.Context, minute int, end time.Time) (float64, error) {
	began := time.Now()
	before, err := cpuTimeOf(c.leader)
	for err == nil && time.Now().Before(end) {
		if err = c.add(ctx); err == nil {
			err = c.remove(ctx)
		}
	}
	if err != nil {
		return 0, err
	}
	t, err := c.settle(ctx, 0, time.Second)
	if err != nil {
		return 0, err
	}
	var live float64
	for range 2 { // the second collection empties the pools of buffers
		if live, err = c.liveHeap(ctx, fmt.Sprintf("w-minute-%02d", minute), c.leader); err != nil {
			return 0, err
		}
	}
	goroutines, err := metricOf(ctx, c.leader, "go_goroutines")
	if err != nil {
		return 0, err
	}
	after, err := cpuTimeOf(c.leader)
	if err == nil {
		c.report("minute %d: %.2f MiB live, %.0f goroutines, %d rules; %d replaced so far, %.1f %% of a core",
			minute, live/(1<<20), goroutines, t.rules, c.oldest, 100*over(after-before, time.Since(began)))
	}
	return live, err
}

// add adds a worker and a tenant.
func (c *churn) add(ctx context.Context) error {
	end := fleetGateways + c.next + churnSpread
	if err := c.addNodes(ctx, end-1, end); err != nil {
		return err
	}
	resources, guests := churnTenant(c.next)
	c.next++
	for _, g := range guests {
		c.attach(g)
	}
	for _, r := range resources {
		if err := cmp.Or(c.create(ctx, r), pause(ctx, c.interval)); err != nil {
			return err
		}
	}
	return nil
}

// remove removes the oldest tenant and worker. Every other worker is powered off before its node is deleted.
func (c *churn) remove(ctx context.Context) error {
	resources, guests := churnTenant(c.oldest)
	name, failed := worker(c.oldest), c.oldest%2 == 1
	c.oldest++
	for _, g := range guests {
		c.detach(g)
	}
	for _, r := range slices.Backward(resources) {
		if err := cmp.Or(c.delete(ctx, r), pause(ctx, c.interval)); err != nil {
			return err
		}
	}
	host := c.hosts[name]
	defer delete(c.hosts, name)
	defer host.Close()
	if failed {
		host.Close()
	}
	if err := c.leader.Write(ctx, http.MethodDelete, server.NodePath+"/"+name, nil); err != nil || failed {
		return err
	}
	return c.poll(ctx, c.interval, func([]sim.Status) (string, error) {
		if host.Switch(lab.BrInt) != nil || host.Connected() {
			return "the leader to release the host of " + name, nil
		}
		return "", nil
	})
}
