package uplinks

import (
	"testing"
	"time"
)

func TestAnUplinkIsReportedOnlyWhileItKeepsGoingDown(t *testing.T) {
	f := flaps{}
	var now time.Time
	for i, round := range []struct {
		after    time.Duration
		setUp    []string
		problems int
	}{
		{0, []string{"eth1", "eth2", "eth3"}, 0},
		{time.Hour, []string{"eth1"}, 0},
		{time.Minute, []string{"eth1"}, 0},
		{time.Minute, []string{"eth1", "eth2"}, 1},
		{time.Second, []string{"eth1"}, 1},
		{time.Minute, nil, 1},
		{flapWindow, nil, 0},
	} {
		now = now.Add(round.after)
		if got := f.record(round.setUp, now); len(got) != round.problems {
			t.Errorf("round %d reports %q", i, got)
		}
	}
	if len(f) > 0 {
		t.Errorf("%v is still remembered", f)
	}
}
