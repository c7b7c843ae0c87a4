package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

const (
	pollInterval = 50 * time.Millisecond
	// finePollInterval is for waits that look at a few switches.
	finePollInterval = 10 * time.Millisecond
	// settleTime without a write means that the leader has finished.
	settleTime = 5 * time.Second
	// waitLimit bounds each wait for a site.
	waitLimit = 10 * time.Minute
)

// waitFor calls check until nothing is missing. During a long wait it reports what is.
func (s *site) waitFor(ctx context.Context, interval time.Duration, check func() (missing string, err error)) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	for reported := time.Now(); ; {
		if !slices.ContainsFunc(s.servers, (*server.Server).Running) {
			return errors.New("no server is running")
		}
		missing, err := check()
		if missing == "" || err != nil {
			return err
		}
		if time.Since(reported) > time.Minute {
			s.report("  waiting for %s", missing)
			reported = time.Now()
		}
		if err := pause(ctx, interval); err != nil {
			return fmt.Errorf("wait for %s: %w", missing, err)
		}
	}
}

// poll is waitFor with the status of all switches.
func (s *site) poll(ctx context.Context, interval time.Duration, check func([]sim.Status) (missing string, err error)) error {
	return s.waitFor(ctx, interval, func() (string, error) {
		all, err := s.statuses()
		if err != nil {
			return "", err
		}
		return check(all)
	})
}

// totals are about all switches.
type totals struct {
	rules, flowMods, dumped int
	unread                  int // switches whose rules no master has read
	written                 time.Time
}

func totalsOf(all []sim.Status) (t totals) {
	for _, st := range all {
		t.rules += st.Rules
		t.flowMods += st.FlowMods
		t.dumped += st.Dumped
		if st.FirstDump.IsZero() {
			t.unread++
		}
		if st.Written.After(t.written) {
			t.written = st.Written
		}
	}
	return t
}

// settle waits until the switches have at least minRules, all attached VMs have rules, all agents are served,
// and nothing was written for a while.
func (s *site) settle(ctx context.Context, minRules int, quiet time.Duration) (t totals, err error) {
	err = s.poll(ctx, quiet/5, func(all []sim.Status) (string, error) {
		t = totalsOf(all)
		if t.unread > 0 || t.rules < minRules || time.Since(t.written) < quiet {
			return fmt.Sprintf("the last write: %d rules of at least %d, %d switches unread", t.rules, minRules, t.unread), nil
		}
		if missing := s.missingForAgents(quiet); missing != "" {
			return missing, nil
		}
		for name, h := range s.hosts {
			if !h.ServesVMs() {
				return "the rules of the VMs on " + name, nil
			}
		}
		return "", nil
	})
	return t, err
}

// waitGateways waits until a new leader serves the gateways' switches.
func (s *site) waitGateways(ctx context.Context, began time.Time) error {
	return s.waitFor(ctx, finePollInterval, func() (string, error) {
		var switches []sim.Status
		for _, name := range s.gateways {
			// On a combined node, br-int has only the VMs.
			h := s.hosts[name]
			routers := cmp.Or(h.Switch(lab.BrGw), h.Switch(lab.BrInt))
			switches = append(switches, routers.Status(), h.Switch(lab.BrTun).Status())
		}
		return s.unserved(ctx, began, switches)
	})
}

// waitAll waits until a new leader has written to the OVSDB of all hosts, and serves all switches.
func (s *site) waitAll(ctx context.Context, began time.Time) error {
	return s.poll(ctx, pollInterval, func(all []sim.Status) (string, error) {
		for name, h := range s.hosts {
			if h.Claimed().Before(began) {
				return "a new leader to claim the OVSDB of " + name, nil
			}
		}
		return s.unserved(ctx, began, all)
	})
}

// unserved says what is missing until a new leader has read some switches and compared their rules, which it shows by counting them.
func (s *site) unserved(ctx context.Context, began time.Time, switches []sim.Status) (string, error) {
	if i := slices.IndexFunc(switches, func(st sim.Status) bool { return !st.FirstDump.After(began) }); i >= 0 {
		return "a new leader to read switch " + switches[i].DPID.String(), nil
	}
	var list struct{ Switches []api.SwitchView }
	if err := whileBusy(ctx, func() error { return s.masterOf(switches[0]).Read(ctx, "/kvnet/v1/switches", &list) }); err != nil {
		return "", err
	}
	compared := map[string]bool{}
	for _, sw := range list.Switches {
		compared[sw.ID] = sw.Flows > 0
	}
	for _, st := range switches {
		if st.Rules > 0 && !compared[st.DPID.String()] {
			return "the leader to compare switch " + st.DPID.String(), nil
		}
	}
	return "", nil
}

// masterOf returns the master of a switch, or else the last known leader.
func (s *site) masterOf(st sim.Status) *server.Server {
	for _, m := range s.servers {
		if st.Master == m.OpenFlow || st.Master == addressOf(m, agentOpenFlowPort) {
			return m
		}
	}
	return s.leader
}
