package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/northbound/api"
)

const (
	pollInterval = 50 * time.Millisecond
	// settleTime without a write means that the leader has finished.
	settleTime = 5 * time.Second
	// waitLimit bounds each wait for a site.
	waitLimit = 10 * time.Minute
)

// poll calls check until nothing is missing. During a long wait it reports what is.
func (s *site) poll(ctx context.Context, interval time.Duration, check func([]sim.Status) (missing string, err error)) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	for reported := time.Now(); ; {
		if !slices.ContainsFunc(s.servers, (*server.Server).Running) {
			return errors.New("no server is running")
		}
		all, err := s.statuses()
		if err != nil {
			return err
		}
		missing, err := check(all)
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

// totals are about all switches.
type totals struct {
	rules, flowMods int
	unread          int // switches whose rules no master has read
	written         time.Time
}

func totalsOf(all []sim.Status) (t totals) {
	for _, st := range all {
		t.rules += st.Rules
		t.flowMods += st.FlowMods
		if st.FirstDump.IsZero() {
			t.unread++
		}
		if st.Written.After(t.written) {
			t.written = st.Written
		}
	}
	return t
}

// settle waits until the switches have at least minRules, all attached VMs have rules, and nothing was written for a while.
func (s *site) settle(ctx context.Context, minRules int, quiet time.Duration) (t totals, err error) {
	err = s.poll(ctx, quiet/5, func(all []sim.Status) (string, error) {
		t = totalsOf(all)
		if t.unread > 0 || t.rules < minRules || time.Since(t.written) < quiet {
			return fmt.Sprintf("the last write: %d rules of at least %d, %d switches unread", t.rules, minRules, t.unread), nil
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

func isGatewaySwitch(st sim.Status) bool { return gatewaySwitches[st.DPID] }

func anySwitch(sim.Status) bool { return true }

// waitServed waits until a new leader has read some switches and compared their rules, which it shows by counting them.
// It returns the time since began.
func (s *site) waitServed(ctx context.Context, began time.Time, selected func(sim.Status) bool) (time.Duration, error) {
	err := s.poll(ctx, pollInterval, func(all []sim.Status) (string, error) {
		pending, unread := map[string]bool{}, 0
		all = slices.DeleteFunc(all, func(st sim.Status) bool { return !selected(st) })
		for _, st := range all {
			if !st.FirstDump.After(began) {
				unread++
			}
		}
		if unread > 0 {
			return fmt.Sprintf("a new leader to read %d more switches", unread), nil
		}
		for _, st := range all {
			pending[st.DPID.String()] = st.Rules > 0
		}
		s.followMaster(all[0])
		var list struct{ Switches []api.SwitchView }
		if err := whileBusy(ctx, func() error { return s.leader.Read(ctx, "/kvnet/v1/switches", &list) }); err != nil {
			return "", err
		}
		for _, sw := range list.Switches {
			if sw.Flows > 0 {
				delete(pending, sw.ID)
			}
		}
		for id, hasRules := range pending {
			if hasRules {
				return "the leader to compare switch " + id, nil
			}
		}
		return "", nil
	})
	return time.Since(began), err
}

// followMaster takes the master of a switch for the leader.
func (s *site) followMaster(st sim.Status) {
	for _, m := range s.servers {
		if m.OpenFlow == st.Master {
			s.leader = m
		}
	}
}

// waitClaimed waits until a new leader has written to the OVSDB of all hosts, and returns how long after began that was.
func (s *site) waitClaimed(ctx context.Context, began time.Time) (took time.Duration, err error) {
	err = s.poll(ctx, pollInterval, func([]sim.Status) (string, error) {
		for name, h := range s.hosts {
			if h.Claimed().Before(began) {
				return "a new leader to claim the OVSDB of " + name, nil
			}
			took = max(took, h.Claimed().Sub(began))
		}
		return "", nil
	})
	return took, err
}

var gatewaySwitches = func() map[model.DPID]bool {
	all := map[model.DPID]bool{}
	for i := range fleetGateways {
		all[lab.BridgeDPID(lab.GatewayName(1+i), lab.BrInt)] = true
		all[lab.BridgeDPID(lab.GatewayName(1+i), lab.BrTun)] = true
	}
	return all
}()
