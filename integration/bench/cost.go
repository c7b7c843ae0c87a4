package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/server"
)

// auditPeriod is long enough for a server with default settings to audit each switch.
const auditPeriod = 35 * time.Second

// simulation is a set of objects, and the switches without OVSDB that they are for.
type simulation struct {
	name     string // begins the names of profiles
	write    func(context.Context, *server.Server) error
	bridges  func(worker string) []*sim.Switch
	workers  int
	minRules int // fewer rules mean that the server has not finished
}

// cost is what a server needs to program empty switches, to audit them, and to take them over after a restart.
// What was not measured is zero.
type cost struct {
	rules, auditedRules int
	programming         time.Duration
	programmed, audited usage
	changes             changes // only with agents
	restart             takeover
}

func (c cost) peak() int64 { return max(c.programmed.peak, c.audited.peak, c.restart.usage.peak) }

func (b *Bench) simulate(ctx context.Context, of simulation) (c cost, err error) {
	err = b.withSite(func(s *site) error {
		if err := s.startAlone(ctx); err != nil {
			return err
		}
		if err := of.write(ctx, s.leader); err != nil {
			return err
		}
		c, err = s.measureCost(ctx, of.name, of.minRules, func() error {
			s.connectSwitches(ctx, of.workers, of.bridges)
			return nil
		})
		return err
	})
	return c, err
}

// measureCost measures the only server, which has all objects. connect brings it together with the switches.
func (s *site) measureCost(ctx context.Context, name string, minRules int, connect func() error) (c cost, err error) {
	if err := s.measureProgramming(ctx, name, &c, minRules, connect); err != nil {
		return c, s.failed("programming", err)
	}
	auditErr := s.failed("audits", s.measureAudits(ctx, name, &c))
	var changesErr, stopErr error
	if s.hasAgents() {
		c.changes, err = s.measureChanges(ctx, name, len(s.hosts))
		changesErr = s.failed("changes", errors.Join(err, s.reportRouters(ctx)))
	}
	err = s.withoutMoves(name+"-restart", func() (err error) {
		stopErr = s.failed("shutdown", s.leader.Stop())
		c.restart, err = s.measureTakeover(ctx, name+"-restart", s.servers, s.leader.Launch, nil)
		return err
	})
	return c, errors.Join(auditErr, changesErr, stopErr, s.failed("restart", err))
}

// failed reports the error of a phase at once, because later phases still run.
func (b *Bench) failed(phase string, err error) error {
	if err == nil {
		return nil
	}
	b.report("%s failed: %v", phase, err)
	return fmt.Errorf("%s: %w", phase, err)
}

func (s *site) measureProgramming(ctx context.Context, name string, c *cost, minRules int, connect func() error) (err error) {
	var after totals
	began := time.Now()
	c.programmed, err = s.measurePhase(ctx, name+"-program", func() (err error) {
		if err = connect(); err == nil {
			after, err = s.settle(ctx, minRules, settleTime)
		}
		return err
	})
	if err != nil {
		return err
	}
	c.rules = after.rules
	c.programming = after.written.Sub(began)
	s.report("empty switches programmed in %s: %d rules, %d flow-mods; %s", short(c.programming), after.rules, after.flowMods, c.programmed)
	return nil
}

func (s *site) measureAudits(ctx context.Context, name string, c *cost) error {
	all, err := s.statuses()
	if err != nil {
		return err
	}
	before := totalsOf(all)
	cpu, err := cpuTimeOf(s.leader)
	if err != nil {
		return err
	}
	used, err := s.measurePhase(ctx, name+"-audit", func() (err error) {
		if err = pause(ctx, auditPeriod); err == nil {
			all, err = s.statuses()
		}
		return err
	})
	if err != nil {
		return err
	}
	after := totalsOf(all)
	used.cpu -= cpu
	c.audited = used
	c.rules = after.rules
	c.auditedRules = after.dumped - before.dumped
	s.report("%s of audits: %d rules read, %d flow-mods; %s", auditPeriod, c.auditedRules, after.flowMods-before.flowMods, used)
	return nil
}

// measurePhase calls f while it profiles the only server, and returns its usage at the end.
func (s *site) measurePhase(ctx context.Context, name string, f func() error) (u usage, err error) {
	err = s.profiled(ctx, name, s.servers, func() (err error) {
		if err = f(); err == nil {
			u, err = usageOf(s.leader)
		}
		return err
	})
	if err == nil {
		u.live, err = s.liveHeap(ctx, name, s.leader)
	}
	return u, err
}
