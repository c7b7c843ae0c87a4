package portlimit

import (
	"testing"
	"time"
)

var start = time.Unix(1, 0)

func TestEachPortHasItsOwnBurstAndRate(t *testing.T) {
	l := New(2, 5)
	allowed := func(number uint32, at time.Time) (n int) {
		for range 100 {
			if l.Allow(0xc1, number, at) {
				n++
			}
		}
		return n
	}
	if first, later, other := allowed(1, start), allowed(1, start.Add(time.Second)), allowed(2, start); first != 5 || later != 2 || other != 5 {
		t.Errorf("allowed %d at once, %d a second later and %d on another port, want 5, 2 and 5", first, later, other)
	}
	if !l.Allow(0xc2, 1, start) {
		t.Error("the same number on another switch shares the limit")
	}
}

func TestQuietPortsAreForgottenAndBusyOnesAreNot(t *testing.T) {
	l := New(1, 1)
	for i := range uint32(10000) {
		now := start.Add(time.Duration(i) * time.Second)
		l.Allow(0xc2, 1, now)
		l.Allow(0xc1, i, now)
		if l.Allow(0xc2, 1, now) {
			t.Fatalf("with %d other ports, a busy one got a new bucket", i)
		}
	}
	if len(l.ports) > 1000 {
		t.Errorf("%d ports are remembered", len(l.ports))
	}
}
