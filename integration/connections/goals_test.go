package connections

import (
	"errors"
	"testing"
)

func TestAGoalCountsWhoSpeaksFirst(t *testing.T) {
	snat := way{serverOutside: true}
	e := event{near: 0, far: 2}
	for _, c := range []struct {
		lost   map[kind]int
		missed bool
	}{
		{nil, false},
		{map[kind]int{echo: 1}, true},
		{map[kind]int{idle: 2}, false},
		{map[kind]int{idle: 2, download: 1}, true},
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
