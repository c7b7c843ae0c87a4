package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"kvnet/integration/server"
	"kvnet/southbound/openflow/oftest"
)

// auditPeriod is long enough for a server with default settings to audit each switch.
const auditPeriod = 35 * time.Second

// simulation is a set of objects, and the simulated switches that they are for.
type simulation struct {
	write    func(context.Context, *server.Server) error
	child    string // the key of simulatedBridges
	workers  int
	switches int
	minRules int // fewer rules mean that the server has not finished
}

// simulatedBridges make the switches of one worker, for each kind of simulation.
var simulatedBridges = map[string]func(worker string) []*oftest.Switch{
	"workers":        bridgesOfOneNetwork,
	"shared-workers": bridgesOfManyNetworks,
	"routed-workers": bridgesOfRoutedFleet,
}

// cost is what a server needs to program empty switches, to audit them, and to take them over after a restart.
type cost struct {
	rules                          int
	programmed, audited, takenOver usage
	programming, takeOver          time.Duration
	bundles                        float64 // sent by the take-over
}

func (c cost) peak() int64 { return max(c.audited.peak, c.takenOver.peak) }

func (c cost) details() []string {
	return []string{
		fmt.Sprintf("objects written and empty switches programmed: %s; %s after the first switch connects", c.programmed, short(c.programming)),
		fmt.Sprintf("%s of audits: %.1f s of CPU, %d MiB at peak", auditPeriod, c.audited.cpu-c.programmed.cpu, c.audited.peak>>20),
		fmt.Sprintf("take-over after a restart: %s; %s, %.0f bundles sent", c.takenOver, short(c.takeOver), c.bundles),
	}
}

func (b *Bench) measureCost(ctx context.Context, sim simulation) (c cost, err error) {
	s, _, stop, err := b.startServer(ctx, server.Default)
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if err := sim.write(ctx, s); err != nil {
		return c, err
	}

	switches := b.Child(ctx, sim.child, s.OpenFlow, strconv.Itoa(sim.workers))
	switches.Stderr = os.Stderr
	switches.Env = append(os.Environ(), "GOMEMLIMIT=off") // a limit is meant for the server
	began := time.Now()
	if err := switches.Start(); err != nil {
		return c, fmt.Errorf("start the switches: %w", err)
	}
	defer func() {
		_ = switches.Process.Kill()
		_ = switches.Wait() // it was ended
	}()
	var settled time.Time
	if c.rules, settled, err = settledRules(ctx, s, sim.switches, sim.minRules); err != nil {
		return c, err
	}
	c.programming = settled.Sub(began)
	if c.programmed, err = usageOf(ctx, s); err != nil {
		return c, err
	}
	if err := pause(ctx, auditPeriod); err != nil {
		return c, err
	}
	if c.audited, err = usageOf(ctx, s); err != nil {
		return c, err
	}

	if err := s.Stop(); err != nil {
		return c, err
	}
	began = time.Now()
	if err := s.Start(ctx); err != nil {
		return c, err
	}
	if _, settled, err = settledRules(ctx, s, sim.switches, c.rules); err != nil {
		return c, err
	}
	c.takeOver = settled.Sub(began)
	if c.takenOver, err = usageOf(ctx, s); err != nil {
		return c, err
	}
	c.bundles, err = metricOf(ctx, s, "kvnet_bundle_seconds_count")
	return c, err
}

// serveWorkers plays the bridges of some workers until ctx ends. Like real switches they keep
// their rules and connect again when the server restarts.
func serveWorkers(ctx context.Context, address string, workers int, bridges func(worker string) []*oftest.Switch) {
	keep := func(s *oftest.Switch) {
		for {
			if c, err := net.Dial("tcp", address); err == nil {
				_ = s.Serve(c) // until the server stops
			}
			if pause(ctx, time.Second) != nil {
				return
			}
		}
	}
	for w := range workers {
		for _, s := range bridges(worker(w)) {
			go keep(s)
		}
	}
	<-ctx.Done()
}
