package bench

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// idlePeriod is how long an agent's request for settings waits, so each agent makes one.
	idlePeriod = 25 * time.Second
	// Each kind of change is made changeRepeats times, and is over when nothing was written for changeQuiet.
	changeRepeats = 3
	changeQuiet   = 2 * time.Second
)

// effort is what the leader does in some time.
type effort struct {
	seconds, cpuSeconds float64
	allocated, toAgents float64 // bytes
	owners              float64
}

// plus returns w and a multiple of other.
func (w effort) plus(factor float64, other effort) effort {
	w.seconds += factor * other.seconds
	w.cpuSeconds += factor * other.cpuSeconds
	w.allocated += factor * other.allocated
	w.toAgents += factor * other.toAgents
	w.owners += factor * other.owners
	return w
}

func (w effort) dividedBy(n float64) effort { return effort{}.plus(1/n, w) }

func (w effort) String() string {
	return fmt.Sprintf("%.0f ms of CPU, %.1f MB allocated, %.0f owners computed, %.1f kB to agents", w.cpuSeconds*1e3, w.allocated/1e6, w.owners, w.toAgents/1e3)
}

// changes has the work of an idle second, and what a change adds to idling. What was not measured is nil.
type changes struct{ idle, tenant, worker *effort }

// measureChanges adds tenants without VMs, and then workers, to the fleet of case u.
func (s *site) measureChanges(ctx context.Context, name string, workers int) (c changes, err error) {
	idle, err := s.measureWork(ctx, name+"-idle", func() error { return pause(ctx, idlePeriod) })
	if err != nil {
		return c, err
	}
	c.idle = new(idle.dividedBy(idle.seconds))
	s.report("an idle second: %s", c.idle)

	c.tenant, err = s.measureChange(ctx, name+"-tenant", *c.idle, func(i int) error {
		return s.create(ctx, s.routedTenant(routedTenants(workers)+1+i).resources()...) // the small tenant comes before
	})
	if err != nil {
		return c, err
	}
	s.report("a new tenant: %s", c.tenant)

	if s.egressWorkers == workers { // without a selector, new workers are gateways too
		s.egressWorkers += changeRepeats
	}
	c.worker, err = s.measureChange(ctx, name+"-worker", *c.idle, func(i int) error { return s.addNodes(ctx, workers+i, workers+i+1) })
	if err != nil {
		return c, err
	}
	s.report("a new worker: %s", c.worker)
	return c, nil
}

// measureChange returns the mean work for a change that adds rules, less that of idling as long.
func (s *site) measureChange(ctx context.Context, name string, idleSecond effort, change func(i int) error) (*effort, error) {
	settled, err := s.settle(ctx, 0, changeQuiet)
	if err != nil {
		return nil, err
	}
	total, err := s.measureWork(ctx, name, func() (err error) {
		for i := range changeRepeats {
			if err := change(i); err != nil {
				return err
			}
			if settled, err = s.settle(ctx, settled.rules+1, changeQuiet); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	mean := total.plus(-total.seconds, idleSecond).dividedBy(changeRepeats)
	// In a large fleet, idling varies by more than a small change costs.
	mean.cpuSeconds = max(mean.cpuSeconds, 0)
	mean.allocated = max(mean.allocated, 0)
	return &mean, nil
}

// measureWork returns the leader's work during f, without that for reading its metrics.
func (s *site) measureWork(ctx context.Context, name string, f func() error) (w effort, err error) {
	_, err = s.measurePhase(ctx, name, func() error {
		first, firstErr := s.workSoFar(ctx)
		before, beforeErr := s.workSoFar(ctx)
		if err := errors.Join(firstErr, beforeErr); err != nil {
			return err
		}
		if err := f(); err != nil {
			return err
		}
		after, err := s.workSoFar(ctx)
		reading := before.plus(-1, first)
		w = after.plus(-1, before).plus(-1, reading)
		return err
	})
	return w, err
}

func (s *site) workSoFar(ctx context.Context) (effort, error) {
	owners, ownersErr := metricOf(ctx, s.leader, "kvnet_owners_computed_total")
	allocated, allocatedErr := metricOf(ctx, s.leader, "go_memstats_alloc_bytes_total")
	cpu, cpuErr := cpuTimeOf(s.leader)
	return effort{
		seconds: float64(time.Now().UnixMilli()) / 1e3, cpuSeconds: cpu.Seconds(),
		allocated: allocated, toAgents: float64(s.agents.Status().Bytes), owners: owners,
	}, errors.Join(ownersErr, allocatedErr, cpuErr)
}
