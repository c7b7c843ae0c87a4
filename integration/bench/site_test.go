package bench

import (
	"io"
	"strings"
	"testing"
	"time"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/harness"
	"kvnet/integration/server"
)

// The simulated agents and the count of moves depend on details of the server, and case u is too slow for a test.
func TestASiteWithAgentsSettlesAndNoticesAMovedRouter(t *testing.T) {
	harness.Long(t)
	harness.NeedRoot(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	binary, err := server.Binary()
	must(err)
	ctx := harness.Context(t, 3*time.Minute)
	must((&Bench{Out: io.Discard, Binary: binary}).withSite(func(s *site) error {
		s.egressWorkers = 3
		if err := s.startFleet(ctx, 4); err != nil {
			return err
		}
		if err := s.manageBridges(ctx); err != nil {
			return err
		}
		s.restartAgents(ctx)
		added, err := s.measureChange(ctx, "tenant", effort{}, func(i int) error { return s.create(ctx, s.routedTenant(i).resources()...) })
		if err != nil {
			return err
		}
		if added.allocated <= 0 || added.owners <= 0 || added.toAgents <= 0 {
			t.Errorf("a new tenant costs %s", added)
		}
		var before, now struct{ Gateway string }
		path := server.ObjectPath("router", s.routedTenant(0).name())
		if err := s.leader.Read(ctx, path, &before); err != nil {
			return err
		}
		err = s.withoutMoves("a failure", func() error {
			s.hosts[before.Gateway].Close()
			return s.poll(ctx, pollInterval, func(all []sim.Status) (string, error) {
				err := s.leader.Read(ctx, path, &now)
				if now == before || time.Since(totalsOf(all).written) < changeQuiet {
					return "the failover", err
				}
				return "", err
			})
		})
		if err == nil || !strings.Contains(err.Error(), "routers moved") {
			t.Errorf("the move from %s to %s is reported as: %v", before.Gateway, now.Gateway, err)
		}
		return nil
	}))
}
