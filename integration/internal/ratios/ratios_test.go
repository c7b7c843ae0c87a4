package ratios

import (
	"strings"
	"testing"
)

func TestACostOfTheFirstRunFallsOnNeitherBinary(t *testing.T) {
	cost := map[string]float64{"new": 3, "old": 6}
	slowdown := 2.0
	got := Compare("new", "old", func(_, binary string) []Figure {
		value := cost[binary] * slowdown
		slowdown = 1
		return []Figure{{Name: "CPU", Value: value}}
	})
	if want := "this binary earlier ratio CPU 3 6 0.5"; strings.Join(strings.Fields(got), " ") != want {
		t.Errorf("got\n%s\nwant %q", got, want)
	}
}
