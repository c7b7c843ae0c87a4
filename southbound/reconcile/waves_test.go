package reconcile

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/simtest"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
)

// planned waits until an owner has its only rule on a switch as far as the planner goes.
// Later changes don't become part of that one.
func (w *world) planned(o flow.Owner, d model.DPID) {
	w.t.Helper()
	until(w.t, "the change is planned", func() bool {
		v := w.engine.Rules(Filter{Owner: o})
		return len(v) == 1 && v[0].Switch == d
	})
}

func TestASwitchThatDoesNotAnswerDelaysNoOtherSwitchsChanges(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.WaveTimeout = time.Hour })
		s1, s2, s3, s4 := w.connect(oftest.New(1)), w.connect(oftest.New(2)), w.connect(oftest.New(3)), w.connect(oftest.New(4))
		w.moveTo(rule(t, 1, drop1))
		w.want("b", rule(t, 3, drop2))
		w.settled()
		w.freeze(s2)
		defer s2.Thaw()
		w.moveTo(rule(t, 2, drop1))
		w.planned("w/a", 2)
		for range 3 {
			w.want("b", rule(t, 4, drop2))
			holds(t, s4, drop2)
			holds(t, s3)
			w.want("b", rule(t, 3, drop2))
			holds(t, s3, drop2)
			holds(t, s4)
		}
		// Where the rule came from, only its own deletion waits.
		w.want("c", rule(t, 1, drop2))
		holds(t, s1, drop1, drop2)
		w.want("c")
		holds(t, s1, drop1)
		s2.Thaw()
		holds(t, s2, drop1)
		holds(t, s1)
	})
}

func TestWavesOfTheSameSwitchKeepTheirOrderAndStayFew(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.WaveTimeout = time.Hour })
		s1, s2, s3 := w.connect(oftest.New(1)), w.connect(oftest.New(2)), w.connect(oftest.New(3))
		w.moveTo(rule(t, 1, drop1))
		all := make([]string, 50)
		for i := range all {
			all[i] = fmt.Sprintf("table=31,priority=100,ip,nw_dst=10.9.0.%d,actions=drop", i)
			w.want(fmt.Sprint("b", i), rule(t, 1, all[i]))
		}
		w.settled()
		w.freeze(s2)
		defer s2.Thaw()
		w.moveTo(rule(t, 2, drop1))
		w.planned("w/a", 2)
		for i, text := range all {
			w.want(fmt.Sprint("b", i), rule(t, 3, text))
			until(t, "the new rule is there", func() bool { return len(s3.Rules()) == i+1 })
		}
		time.Sleep(20 * time.Millisecond)
		if n := len(s1.Rules()); n != 51 {
			t.Errorf("%d rules are left while an earlier wave of the switch waits", n)
		}
		s2.Thaw()
		holds(t, s1)
		holds(t, s3, all...)
		if n := endedWaves(w, "answered"); n > 2 {
			t.Errorf("%v waves have waited for one switch", n)
		}
	})
}

func TestAWaveIsAnsweredThoughChangesToItsSwitchNeverEnd(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.WaveTimeout = time.Hour })
		s1, s2 := newFake(1), newFake(2)
		var bundles atomic.Int32
		s1.bundle = func(context.Context, []openflow.Message) error { bundles.Add(1); return nil }
		w.moveTo(rule(t, 1, drop1))
		w.engine.MasterUp(s1)
		until(t, "the rule is on the first", func() bool { return bundles.Load() == 1 })

		var over atomic.Bool
		n := 0
		s2.bundle = func(context.Context, []openflow.Message) error {
			if over.Load() {
				return nil
			}
			n++
			w.want("b", rule(t, 2, fmt.Sprintf("table=31,priority=100,ip,nw_dst=10.9.0.%d,actions=drop", n%250)))
			time.Sleep(time.Millisecond) // until it is planned
			return nil
		}
		w.want("b", rule(t, 2, drop2))
		w.engine.MasterUp(s2)
		w.moveTo(rule(t, 2, drop1))
		until(t, "it is gone from there", func() bool { return bundles.Load() == 2 })
		over.Store(true)
	})
}

// The planner has begun with the next change before the switch got the rules of a wave.
func TestAWaveDoesNotWaitForThePlanner(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		w := newWorld(t, func(c *Config) { c.WaveTimeout = 500 * time.Millisecond })
		var mu sync.Mutex
		var log []string
		count := func() int { mu.Lock(); defer mu.Unlock(); return len(log) }
		note := func(what string) { mu.Lock(); defer mu.Unlock(); log = append(log, what) }
		s1, s2 := newFake(1), newFake(2)
		busy := make(chan struct{})
		s1.bundle = func(context.Context, []openflow.Message) error { note("s1"); return nil }
		s2.bundle = func(context.Context, []openflow.Message) error { note("s2"); <-busy; return nil }
		w.moveTo(rule(t, 1, drop1))
		w.want("b", rule(t, 2, drop2))
		w.engine.MasterUp(s1)
		until(t, "the first has its rule", func() bool { return count() == 1 })
		w.engine.MasterUp(s2)
		until(t, "the second is busy", func() bool { return count() == 2 })

		first, second := newGate("w/z"), newGate("w/z")
		w.wishes.gate.Store(first)
		w.wishes.mu.Lock()
		w.wishes.sets["w/a"] = flow.Set{Rules: []flow.Rule{rule(t, 2, drop1)}}
		w.wishes.mu.Unlock()
		w.touch("a", "z")
		<-first.reached
		w.wishes.gate.Store(second)
		w.wishes.mu.Lock()
		w.wishes.sets["w/b"] = flow.Set{Rules: []flow.Rule{rule(t, 2, strings.Replace(drop2, "drop", "output:1", 1))}}
		w.wishes.mu.Unlock()
		w.touch("b", "z")
		close(first.open)
		<-second.reached
		close(busy)
		defer close(second.open)
		until(t, "the move is over", func() bool { return count() == 4 })
		if got := fmt.Sprint(log); got != "[s1 s2 s2 s1]" {
			t.Errorf("order %s", got)
		}
	})
}
