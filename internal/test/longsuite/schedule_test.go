package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// newScheduler returns one for stale lab tests, of which the first has passed longest ago.
func newScheduler(stale ...result) *scheduler {
	s := &suite{tree: &tree{packages: map[string]testPackage{}}, record: &record{results: map[entry]result{}}}
	today := inputs{Build: "today"}
	p := testPackage{inputs: today}
	for i, r := range stale {
		r.Package, r.Outcome, r.LastPass = "integration", passed, time.Unix(int64(i), 0)
		if r.Conditions != "" {
			parent := entry{Package: r.Package, Test: r.Test}
			s.record.results[parent] = result{entry: parent, Outcome: elsewhere, Inputs: today, Next: []entry{r.entry}}
		}
		s.record.results[r.entry] = r
		p.tests = append(p.tests, r.Test)
	}
	s.tree.packages["integration"] = p
	return &scheduler{suite: s, real: lane{slots: 2}, virtual: lane{slots: 1}, started: map[entry]bool{}}
}

// expectStarts checks the tests that start once all that ran have ended.
func (s *scheduler) expectStarts(ctx context.Context, t *testing.T, want string) {
	t.Helper()
	s.real.running, s.virtual.running = 0, 0
	var got string
	for entries := s.next(ctx); entries != nil; entries = s.next(ctx) {
		got += entries[0].Test
	}
	if got != want {
		t.Errorf("%q start, want %q", got, want)
	}
}

func TestATestThatNeedsAnIdleMachineGetsItsTurnAloneOnTheRealClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScheduler(
			result{Test: "a"}, result{Test: "B", Conditions: "idle"}, result{Test: "c", Conditions: "idle kernel"}, result{Test: "d"},
			result{Test: "e"}, result{Test: "F", Conditions: "idle"}, result{Test: "g"}, result{Test: "h", Conditions: "kernel"},
		)
		s.expectStarts(t.Context(), t, "cad")
		time.Sleep(turnLength + time.Second)
		s.expectStarts(t.Context(), t, "hB")
		s.expectStarts(t.Context(), t, "F")
		s.expectStarts(t.Context(), t, "eg")
	})
}

func TestALimitedRunStartsNoTestThatTookLongerThanIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		newScheduler(result{Test: "a", Seconds: 61}, result{Test: "b", Seconds: 59}).expectStarts(ctx, t, "b")
	})
}
