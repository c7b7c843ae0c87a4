package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/openflow/oftest"
)

// stage is a server with simulated switches for the nodes of the scene.
type stage struct {
	*server.Server
	switches []*oftest.Switch
	created  map[string]bool // by key
	lost     atomic.Bool     // a switch has lost its connection
}

func (b *Bench) onStage(ctx context.Context, f func(*stage) error) (err error) {
	// Audits cost CPU by the clock, and not by the write.
	srv, _, stop, err := b.startServerWith(ctx, server.Config{
		SecurityGroups: server.Default, AuditInterval: time.Hour, FullAuditInterval: time.Hour,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	s := &stage{Server: srv, created: map[string]bool{}}
	if err := writeWorkers(ctx, srv, sceneWorkers); err != nil {
		return err
	}
	if err := s.Write(ctx, http.MethodPost, server.NodePath, map[string]any{"nodes": []any{map[string]any{
		"hostname": gateway, "type": model.NodeGateway, "managementIp": fleetAddress(sceneWorkers), "dataIp": fleetAddress(sceneWorkers),
		"integrationBridge": lab.BridgeDPID(gateway, lab.BrInt).String(), "tunnelBridge": lab.BridgeDPID(gateway, lab.BrTun).String(),
		"gatewayBridgeName": "external",
	}}}); err != nil {
		return err
	}
	for d, ports := range gatewayPorts {
		s.switches = append(s.switches, oftest.New(d, ports...))
	}
	for w := range sceneWorkers {
		s.switches = append(s.switches, bridgesOfOneNetwork(oftest.New, worker(w))...)
	}
	for _, sw := range s.switches {
		c, err := net.Dial("tcp", s.OpenFlow)
		if err != nil {
			return fmt.Errorf("connect a switch: %w", err)
		}
		defer sw.Disconnect()
		go func() {
			_ = sw.Serve(c) // until it is disconnected
			s.lost.Store(true)
		}()
	}
	return f(s)
}

// create passes over the objects that exist.
func (s *stage) create(ctx context.Context, objects ...model.Object) error {
	for _, o := range objects {
		if s.created[o.Key()] {
			continue
		}
		if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/"+string(o.Kind()), bodyOf(o)); err != nil {
			return err
		}
		s.created[o.Key()] = true
	}
	return nil
}

func (s *stage) update(ctx context.Context, o model.Object) error {
	return s.Write(ctx, http.MethodPut, server.ObjectPath(string(o.Kind()), o.Key()), bodyOf(o))
}

func (s *stage) rules() (n int) {
	for _, sw := range s.switches {
		n += sw.RuleCount()
	}
	return n
}

// idle waits until the server and the switches have stopped working, and returns the server's CPU time at that point.
func (s *stage) idle(ctx context.Context) (time.Duration, error) {
	const window, noise = 400 * time.Millisecond, 10 * time.Millisecond
	rules := -1
	before, err := cpuTimeOf(s.Server)
	for err == nil {
		var now time.Duration
		if err = pause(ctx, window); err == nil {
			now, err = cpuTimeOf(s.Server)
		}
		if s.lost.Load() {
			return 0, errors.New("a simulated switch has lost its connection")
		}
		installed := s.rules()
		if err == nil && now-before < noise && installed == rules {
			return now, nil
		}
		before, rules = now, installed
	}
	return 0, err
}

// cost returns the server's CPU time for some writes, until it is idle again, less what it uses in that time without them.
func (s *stage) cost(ctx context.Context, write func() error) (time.Duration, error) {
	before, err := cpuTimeOf(s.Server)
	if err != nil {
		return 0, err
	}
	if err := write(); err != nil {
		return 0, err
	}
	after, err := s.idle(ctx)
	return after - before, err
}

// measureLimits takes each object of the scene to each of its limits and back.
func (b *Bench) measureLimits(ctx context.Context) (figure, error) {
	f := figure{part: "s"}
	var worst time.Duration
	err := b.onStage(ctx, func(s *stage) error {
		small := scene()
		if err := s.create(ctx, small...); err != nil {
			return err
		}
		if err := eventually(ctx, "the router has a gateway", func() (bool, error) {
			r, err := s.Router(ctx, sceneRouter)
			return r.Gateway == gateway, err
		}); err != nil {
			return err
		}
		for _, c := range limitCases(1) {
			objects := c.objects(c.limit)
			large := objects[len(objects)-1]
			usual := small[slices.IndexFunc(small, func(o model.Object) bool { return o.Kind() == large.Kind() && o.Key() == large.Key() })]
			if _, err := s.cost(ctx, func() error { return s.create(ctx, objects[:len(objects)-1]...) }); err != nil {
				return fmt.Errorf("%s: %w", c, err)
			}
			var costs [2]times
			var rules [2]int
			for range 3 {
				for i, o := range []model.Object{large, usual} {
					cost, err := s.cost(ctx, func() error { return s.update(ctx, o) })
					if err != nil {
						return fmt.Errorf("%s: %w", c, err)
					}
					costs[i], rules[i] = append(costs[i], cost), s.rules()
				}
			}
			worst = max(worst, costs[0].median(), costs[1].median())
			f.details = append(f.details, fmt.Sprintf("%s: %s for %d more rules, %s back", c, short(costs[0].median()), rules[0]-rules[1], short(costs[1].median())))
		}
		return nil
	})
	f.ratio = fmt.Sprintf("beside %d ports, the dearest write at a limit costs the leader %s of CPU time (goal 200ms)", scenePorts, short(worst))
	return f, err
}

// measureLargeGroup creates ports of one security group, one after another.
func (b *Bench) measureLargeGroup(ctx context.Context) (figure, error) {
	const few, many = 1000, 10_000
	f := figure{part: "t"}
	var costs []time.Duration
	for _, ports := range []int{few, many} {
		if err := b.onStage(ctx, func(s *stage) error {
			if _, err := s.cost(ctx, func() error { return s.create(ctx, sceneNetwork(0), admitsItself(sceneGroup)) }); err != nil {
				return err
			}
			create := func() error { return s.create(ctx, listOf(ports, func(i int) model.Object { return scenePort(i) })...) }
			cost, err := s.cost(ctx, func() error { return b.profiled(ctx, fmt.Sprint("t-", ports), []*server.Server{s.Server}, create) })
			costs = append(costs, cost)
			f.details = append(f.details, fmt.Sprintf("%d ports on %d workers: %s for %d rules", ports, sceneWorkers, short(cost), s.rules()))
			return err
		}); err != nil {
			return f, err
		}
	}
	f.ratio = fmt.Sprintf("%d ports of one group cost %.1f times the CPU time of %d (goal 12)", many, over(costs[1], costs[0]), few)
	return f, nil
}
