package bench

import (
	"context"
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
type cost struct {
	rules               int
	programmed, audited usage
	restart             takeover
}

func (c cost) peak() int64 { return max(c.audited.peak, c.restart.usage.peak) }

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
	var programmed, audited totals
	began := time.Now()
	c.programmed, err = s.measurePhase(ctx, name+"-program", s.servers, func() (err error) {
		if err = connect(); err == nil {
			programmed, err = s.settle(ctx, minRules, settleTime)
		}
		return err
	})
	if err != nil {
		return c, err
	}
	s.report("empty switches programmed in %s: %d rules, %d flow-mods; %s",
		short(programmed.written.Sub(began)), programmed.rules, programmed.flowMods, c.programmed)

	before, err := usageOf(ctx, s.leader)
	if err != nil {
		return c, err
	}
	c.audited, err = s.measurePhase(ctx, name+"-audit", s.servers, func() (err error) {
		if err = pause(ctx, auditPeriod); err == nil {
			audited, err = s.settle(ctx, minRules, settleTime)
		}
		return err
	})
	if err != nil {
		return c, err
	}
	c.rules = audited.rules
	s.report("%s of audits: %d flow-mods; %s", auditPeriod, audited.flowMods-programmed.flowMods, c.audited.since(before))

	if err := s.leader.Stop(); err != nil {
		return c, err
	}
	if c.restart, err = s.measureTakeover(ctx, name+"-restart", s.servers, s.leader.Launch); err != nil {
		return c, err
	}
	s.report("takeover after a restart: %s", c.restart)
	return c, nil
}

// measurePhase calls f while it profiles the servers that may lead, and returns the leader's usage at its end.
func (s *site) measurePhase(ctx context.Context, name string, servers []*server.Server, f func() error) (u usage, err error) {
	err = s.profiled(ctx, name, servers, func() (err error) {
		if err = f(); err == nil {
			u, err = usageOf(ctx, s.leader)
		}
		return err
	})
	if err == nil {
		u.live, err = s.liveHeap(ctx, name, s.leader)
	}
	return u, err
}
