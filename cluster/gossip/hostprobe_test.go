package gossip

import (
	"testing"
	"time"
)

func (w *world) threeWithGrace(grace time.Duration) (n1, n3 *server) {
	w.t.Helper()
	with := func(c *Config) {
		c.Preset = LAN
		c.Grace = func() time.Duration { return grace }
	}
	all := []*server{w.start(1, with), w.start(2, with, join(1)), w.start(3, with, join(1))}
	for _, s := range all {
		s.sees("n1 n2 n3")
		s.hasSessions(2)
	}
	time.Sleep(time.Second)
	return all[0], all[2]
}

func TestAStalledMemberGetsTheGrace(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		n1, n3 := w.threeWithGrace(10 * time.Second)
		n3.host.stalled.Store(true)
		n1.keeps("n1 n2 n3", 10*time.Second)
		if d := n1.sees("n1 n2 n3x"); d > 6*time.Second {
			t.Errorf("it has failed %s after its grace", d)
		}
		n3.host.stalled.Store(false)
		n1.sees("n1 n2 n3")
	})
}

func TestADeadMemberGetsNoGrace(t *testing.T) {
	for name, fail := range map[string]func(*server){
		"process": (*server).kill,
		"host":    func(s *server) { s.w.net.partition(true, addr(3), addr(1), addr(2)) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				n1, n3 := w.threeWithGrace(10 * time.Second)
				fail(n3)
				if d := n1.sees("n1 n2 n3x"); d > 800*time.Millisecond {
					t.Errorf("it has failed after %s", d)
				}
				n1.keeps("n1 n2 n3x", 20*time.Second)
			})
		})
	}
}

func TestAHostThatAnotherMemberReachesIsNotDown(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		n1, _ := w.threeWithGrace(0)
		w.net.partition(true, addr(3), addr(1))
		n1.keeps("n1 n2 n3", 30*time.Second)
	})
}

func TestOnlyTheFirstShortOutageFailsAMember(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		n1, _ := w.threeWithGrace(0)
		w.net.partition(true, addr(3), addr(1), addr(2))
		n1.sees("n1 n2 n3x")
		w.net.partition(false, addr(3), addr(1), addr(2))
		time.Sleep(time.Minute)
		w.net.partition(true, addr(3), addr(1), addr(2))
		n1.keeps("n1 n2 n3", 1500*time.Millisecond)
		n1.sees("n1 n2 n3x")
	})
}
