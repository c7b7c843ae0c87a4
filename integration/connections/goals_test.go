package connections

import (
	"errors"
	"testing"

	"kvnet/integration/internal/workload"
)

func TestAGoalCountsWhoSpeaksFirst(t *testing.T) {
	snat := way{serverOutside: true}
	e := event{near: 0, far: 2}
	for _, c := range []struct {
		lost   map[workload.Kind]int
		missed bool
	}{
		{nil, false},
		{map[workload.Kind]int{workload.Echo: 1}, true},
		{map[workload.Kind]int{workload.ServerFirst: 2}, false},
		{map[workload.Kind]int{workload.ServerFirst: 2, workload.Push: 1}, true},
	} {
		var r result
		for _, k := range kinds {
			r = append(r, tally{kind: k, all: 50, alive: 50 - c.lost[k], reason: errors.New("reset")})
		}
		if err := e.missed(snat, r); (err != nil) != c.missed {
			t.Errorf("%v are lost: %v", c.lost, err)
		}
	}
}
