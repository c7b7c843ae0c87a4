package load

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGraceFollowsRecentDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		expect := func(after string, grace, delay time.Duration) {
			t.Helper()
			if m.Grace() != grace || m.Delay() != delay {
				t.Errorf("after %s the grace is %s and the delay %s; want %s and %s", after, m.Grace(), m.Delay(), grace, delay)
			}
		}
		m.addStall(100 * time.Millisecond)
		m.addStall(time.Minute)
		m.AddOperation(time.Second)
		m.AddOperation(time.Second)
		expect("a short stall, a suspension and one election of etcd", 0, 0)
		time.Sleep(2 * time.Second)
		m.AddOperation(time.Second)
		expect("another slow operation", 6*time.Second, time.Second)
		m.AddPeer(time.Hour)
		expect("a peer's long stall", MaxGrace, time.Second)
		time.Sleep(Window / 2)
		m.addStall(500 * time.Millisecond)
		time.Sleep(time.Second)
		m.addStall(500 * time.Millisecond)
		time.Sleep(Window / 2)
		expect("the window", 3*time.Second, 0)
	})
}

func TestAStallCountsAsFarAsItIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		for _, c := range []struct {
			name                string
			after, stall, grace time.Duration
		}{
			{"one stall", 0, 2 * time.Second, 0},
			{"another one much later", 3 * time.Minute, 2 * time.Second, 0},
			{"a short one soon after it", time.Second, 300 * time.Millisecond, 1800 * time.Millisecond},
			{"a second long one", time.Second, 2 * time.Second, MaxGrace},
			{"a short one after the window", Window, 300 * time.Millisecond, 0},
			{"a long one soon after it", time.Second, 5 * time.Second, 1800 * time.Millisecond},
		} {
			time.Sleep(c.after + c.stall)
			m.AddOperation(c.stall)
			m.addStall(c.stall)
			m.AddOperation(c.stall)
			if m.Grace() != c.grace {
				t.Errorf("after %s the grace is %s, want %s", c.name, m.Grace(), c.grace)
			}
		}
	})
}

func TestAPauseIsNoWaitForTheCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Monitor
		m.addStall(2 * time.Second)
		time.Sleep(52 * time.Second)
		if running := m.RunningFor(); running != 0 {
			t.Errorf("before the timer has fired, it has been running for %s", running)
		}
		m.addStall(52 * time.Second)
		time.Sleep(time.Second)
		m.addStall(time.Second)
		if m.Stalled() != 3*time.Second || m.Paused() != 52*time.Second || m.RunningFor() != time.Second {
			t.Errorf("stalled for %s, paused for %s, running for %s", m.Stalled(), m.Paused(), m.RunningFor())
		}
	})
}
