package main

import (
	"errors"
	"log/slog"
	"math"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestMemoryLimitFollowsTheCgroupUnlessItIsSet(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	const gib = 1 << 30
	for name, c := range map[string]struct {
		variable string
		cgroup   memlimit.Provider
		want     int64
	}{
		"limited":    {"", memlimit.Limit(100 * gib), 85 * gib},
		"GOMEMLIMIT": {"off", memlimit.Limit(100 * gib), math.MaxInt64},
		"unlimited":  {"", func() (uint64, error) { return 0, memlimit.ErrNoLimit }, math.MaxInt64},
		"unreadable": {"", func() (uint64, error) { return 0, errors.New("permission denied") }, math.MaxInt64},
	} {
		t.Setenv("GOMEMLIMIT", c.variable)
		debug.SetMemoryLimit(math.MaxInt64)
		limitMemory(c.cgroup, slog.New(slog.DiscardHandler))
		if got := debug.SetMemoryLimit(-1); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, c.want)
		}
	}
}

func TestALargeHeapGrowsByLess(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 100 << 20: 100, 800 << 20: 50, 8 << 30: minGrowthPercent} {
		if got := growthPercent(live); got != want {
			t.Errorf("with %d bytes live, GOGC is %d, want %d", live, got, want)
		}
	}
}

func TestAMemoryLimitAloneSetsTheCollectorsPace(t *testing.T) {
	const percent = 123 // growthPercent never returns it
	t.Setenv("GOGC", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(100 << 30))
	before := debug.SetGCPercent(percent)
	paceCollector()
	if got := debug.SetGCPercent(before); got != percent {
		t.Errorf("under a memory limit, GOGC has changed from %d to %d", percent, got)
	}
}
