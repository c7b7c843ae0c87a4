package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// deleteHold is a little longer than a new leader may postpone deletions.
const deleteHold = 11 * time.Second

// elapsed is the time until something happened, and the leader's CPU time meanwhile.
type elapsed struct{ wall, cpu time.Duration }

// takeover is how a new leader took over programmed switches. What was not measured is zero.
type takeover struct {
	gateways, guests, all elapsed
	settled               bool // written is known
	written               int  // flow-mods, except those for new VMs
	usage                 usage
}

// stopwatch times a takeover before it is known who leads.
type stopwatch struct {
	began time.Time
	cpu   map[*server.Server]time.Duration
}

func startStopwatch(candidates []*server.Server) (w stopwatch, err error) {
	w = stopwatch{began: time.Now(), cpu: map[*server.Server]time.Duration{}}
	for _, m := range candidates {
		if !m.Running() {
			continue
		}
		if w.cpu[m], err = cpuTimeOf(m); err != nil {
			return w, err
		}
	}
	return w, nil
}

func (w stopwatch) read(leader *server.Server) (elapsed, error) {
	cpu, err := cpuTimeOf(leader)
	if err != nil {
		return elapsed{}, err
	}
	return elapsed{wall: time.Since(w.began), cpu: cpu - w.cpu[leader]}, nil
}

// measureTakeover calls trigger, after which one of the candidates becomes the leader, and starts VMs at once.
func (s *site) measureTakeover(ctx context.Context, name string, candidates []*server.Server, trigger func() error, guests []guest) (t takeover, err error) {
	before, err := s.statuses()
	if err != nil {
		return t, err
	}
	err = s.profiled(ctx, name, candidates, func() error {
		watch, err := startStopwatch(candidates)
		if err != nil {
			return err
		}
		if err := trigger(); err != nil {
			return err
		}
		return s.timeTakeover(ctx, name, &t, watch, guests)
	})
	if err := errors.Join(err, s.findLeader(), pause(ctx, deleteHold)); err != nil {
		return t, err
	}
	if _, err := s.settle(ctx, 0, settleTime); err != nil {
		return t, err
	}
	after, err := s.statuses()
	if err != nil {
		return t, err
	}
	t.written = s.writesBeside(guests, after) - s.writesBeside(guests, before)
	t.settled = true
	if t.usage, err = usageOf(s.leader); err != nil {
		return t, err
	}
	t.usage.live, err = s.liveHeap(ctx, name, s.leader)
	s.report("%s: %s wrote %d rules; %s", name, s.leader.Name, t.written, t.usage.memory())
	return t, err
}

// timeTakeover waits for the gateways, the new VMs and all switches side by side, since they may be served in any order.
func (s *site) timeTakeover(ctx context.Context, name string, t *takeover, watch stopwatch, guests []guest) error {
	record := func(what string, into *elapsed, served *sim.Switch) (err error) {
		if *into, err = watch.read(s.masterOf(served.Status())); err == nil {
			s.report("%s: %s served after %s, with %s of CPU", name, what, short(into.wall), short(into.cpu))
		}
		return err
	}
	if len(s.hosts) == 0 {
		if err := s.waitAll(ctx, watch.began); err != nil {
			return err
		}
		return record("all", &t.all, s.switches[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	gateway := s.hosts[s.gateways[0]].Switch(lab.BrInt)
	var running sync.WaitGroup
	var gatewaysErr, guestsErr error
	running.Go(func() {
		if gatewaysErr = s.waitGateways(ctx, watch.began); gatewaysErr == nil {
			gatewaysErr = record("gateways", &t.gateways, gateway)
		}
	})
	if len(guests) > 0 {
		running.Go(func() {
			if guestsErr = s.startLeaderless(ctx, watch.began, guests); guestsErr == nil {
				guestsErr = record("new VMs", &t.guests, s.hosts[guests[0].worker].Switch(lab.BrInt))
			}
		})
	}
	err := s.waitAll(ctx, watch.began)
	if err == nil {
		err = record("all", &t.all, gateway)
	}
	defer time.AfterFunc(time.Minute, cancel).Stop() // the leader has nothing else to do now
	running.Wait()
	return errors.Join(err, gatewaysErr, guestsErr)
}

// startLeaderless starts VMs through a follower, and waits until both bridges of their workers have got rules.
func (s *site) startLeaderless(ctx context.Context, began time.Time, guests []guest) error {
	var running sync.WaitGroup
	errs := make([]error, len(guests))
	for i, g := range guests {
		running.Go(func() {
			s.attach(g)
			created := false
			errs[i] = s.waitFor(ctx, finePollInterval, func() (string, error) {
				h := s.hosts[g.worker]
				if h.Switch(lab.BrInt).Status().Written.After(began) && h.Switch(lab.BrTun).Status().Written.After(began) && s.hasRules(g) {
					return "", nil
				}
				if created {
					return "the rules of port " + g.port.key, nil
				}
				// The store may be electing its leader too. A write that fails then may still take effect.
				err := s.followers()[0].Write(ctx, http.MethodPost, server.NetworkingPath+"/port", g.port.body)
				created = err == nil
				return fmt.Sprintf("port %s (error: %v)", g.port.key, err), nil
			})
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// writesBeside counts flow-mods without those that new VMs may cause: any on their workers, and additional rules on gateways.
func (s *site) writesBeside(guests []guest, all []sim.Status) (flowMods int) {
	bridgesOf := func(nodes []string) map[model.DPID]bool {
		bridges := map[model.DPID]bool{}
		for _, name := range nodes {
			for _, sw := range switchesOf(s.hosts[name]) {
				bridges[sw.Status().DPID] = true
			}
		}
		return bridges
	}
	onWorkers := bridgesOf(listOf(len(guests), func(i int) string { return guests[i].worker }))
	onGateways := bridgesOf(s.gateways)
	for _, st := range all {
		switch {
		case onWorkers[st.DPID]:
		case len(guests) > 0 && onGateways[st.DPID]:
			flowMods += st.FlowMods - st.Rules
		default:
			flowMods += st.FlowMods
		}
	}
	return flowMods
}
