package switchsync

import (
	"testing"
	"testing/synctest"
	"time"

	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

func follower(c *Config, v ruleset.Version) *Syncer {
	s := New(1, c, idle{}, idle{})
	s.Submit(v, false)
	s.Follow()
	return s
}

func TestSwitchesWithAChangeAreReadFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := config()
		c.Budget.transfers.free = 0
		v := version(1, 3*LargeTransfer)
		next := version(2, 3*LargeTransfer+1)
		sessions := map[string]*scripted{}
		syncers := map[string]*Syncer{}
		for _, name := range []string{"unchanged", "changed long ago", "changed before", "new port", "new version"} {
			s := follower(c, v)
			sessions[name] = holding(v)
			switch name {
			case "changed long ago":
				s.Submit(next, false)
				time.Sleep(time.Until(s.Follow()))
				sessions[name] = holding(next)
			case "changed before":
				s.Submit(next, false)
			}
			s.Follow()
			sessions[name].readResult = make(chan error)
			syncers[name] = run(t, s, sessions[name])
			synctest.Wait()
		}
		syncers["new version"].Submit(next, false)
		synctest.Wait()
		syncers["new port"].PortsChanged()
		synctest.Wait()
		c.Budget.transfers.update(func() { c.Budget.transfers.free = 4 * LargeTransfer * readCost }) // for one at a time
		for _, name := range []string{"new version", "new port", "changed before", "unchanged", "changed long ago"} {
			if synctest.Wait(); sessions[name].reads.Load() != 1 {
				t.Fatalf("the switch %q is not the next one", name)
			}
			sessions[name].readResult <- nil
		}
	})
}

func TestDuringTheHeadStartOnlySwitchesWithAChangeAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := config()
		c.HeadStartEnds = time.Now().Add(2 * time.Second)
		v := version(1, 5)
		unchanged, changed := holding(v), holding(v)
		run(t, follower(c, v), unchanged)
		s := run(t, follower(c, v), changed)
		expect := func(when string, ofUnchanged, ofChanged bool) {
			t.Helper()
			if synctest.Wait(); unchanged.reads.Load() > 0 != ofUnchanged || changed.reads.Load() > 0 != ofChanged {
				t.Errorf("%s, the switches were read %d and %d times", when, unchanged.reads.Load(), changed.reads.Load())
			}
		}
		expect("at first", false, false)
		s.Submit(version(2, 6), false)
		expect("after a change", false, true)
		time.Sleep(time.Until(c.HeadStartEnds))
		expect("in the end", true, true)
	})
}

func TestAFollowerConfirmsNothingAndOwnsNoUnwantedRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := follower(config(), version(1, 5))
		s.Submit(version(2, 4), false)
		session := holding(version(1, 5))
		session.readResult = make(chan error)
		session.bundleResult = make(chan error)
		run(t, s, session)
		if synctest.Wait(); s.Contents().Known || s.Status().Rules != 0 {
			t.Error("the switch is known before it is read")
		}
		session.readResult <- nil
		synctest.Wait()
		removals := s.Contents().diff.removals
		for _, r := range removals {
			if r.lastWanted != 0 || r.Rule().Owner() != "" {
				t.Errorf("a former leader's rule is of version %d and owner %q", r.lastWanted, r.Rule().Owner())
			}
		}
		if len(removals) != 1 || session.reads.Load() != 1 {
			t.Errorf("%d unwanted rules after %d dumps, want one each", len(removals), session.reads.Load())
		}
	})
}

func TestALeaderFollowsASwitchUntilItConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := run(t, follower(config(), version(1, 1)), nil)
		next := version(2, 2*LargeTransfer)
		s.Submit(next, false)
		time.Sleep(3 * followLag)
		if d := s.Contents().diff; d.target.Number != next.Number || len(d.additions) > 0 {
			t.Errorf("it keeps version %d and %d rules", d.target.Number, len(d.additions))
		}
		session := holding(next)
		s.Connect(session)
		if <-s.Added(); session.reads.Load() != 1 || session.bundles.Load() != 0 {
			t.Errorf("%d dumps and %d bundles, want 1 and 0", session.reads.Load(), session.bundles.Load())
		}
	})
}

func count[T any](all func(func(T) bool)) (n int) {
	for range all {
		n++
	}
	return n
}

func TestHoldDownsSeeTheRulesOfAFillWithoutAResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		session := &scripted{bundleResult: make(chan error)}
		s := start(t, config(), version(1, LargeTransfer), session)
		if synctest.Wait(); count(s.Contents().Changes) != LargeTransfer {
			t.Errorf("%d changes are pending", count(s.Contents().Changes))
		}
		session.bundleResult <- openflow.ErrClosed
		s.Disconnect(session, nil)
		s.Submit(version(2, 1), false)
		if synctest.Wait(); count(s.Contents().Installed) < LargeTransfer {
			t.Errorf("the switch may have only %d rules", count(s.Contents().Installed))
		}
		s.Connect(holding(version(1, LargeTransfer)))
		if <-s.Added(); count(s.Contents().Installed) != 1 || s.Status().Rules != 1 {
			t.Errorf("%d rules are left", s.Status().Rules)
		}
	})
}

func TestAFillAllocatesNothingForEachRule(t *testing.T) {
	const rules = 5000
	s := start(t, config(), version(1, rules), &scripted{})
	if n := testing.AllocsPerRun(3, func() {
		s.Connect(&scripted{})
		<-s.Added()
	}); n > rules/10 {
		t.Errorf("filling a switch with %d rules allocates %v times", rules, n)
	}
}
