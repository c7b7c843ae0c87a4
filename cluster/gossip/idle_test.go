package gossip

import (
	"testing"
	"time"
)

func TestGossipIdlesOnlyWithoutOtherMembers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		n1 := w.start(1, noSessions)
		n1.keeps("n1", time.Minute)
		if !n1.idle.Load() {
			t.Fatal("a server without peers does not idle")
		}
		n2 := w.start(2, join(1), noSessions)
		n1.sees("n1 n2")
		n2.kill()
		// Without sessions only probes find the failure.
		if d := n1.sees("n1 n2x"); d >= idleInterval {
			t.Errorf("the failure was seen after %s", d)
		}
		if n1.idle.Load() {
			t.Error("a server idles although a failed member may return")
		}
	})
}
