package main

import (
	"errors"
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// memoryShare is the part of the cgroup's limit that the Go runtime gets. The rest is for the
// store's mapped file and for socket buffers, which the runtime does not count.
const memoryShare = 0.85

// limitMemory makes the garbage collector work harder before the cgroup's limit is reached, unless
// GOMEMLIMIT is set. A server without a readable limit runs without one.
func limitMemory(cgroup memlimit.Provider, log *slog.Logger) {
	limit, err := memlimit.Set(memlimit.WithProvider(cgroup), memlimit.WithRatio(memoryShare))
	switch {
	case errors.Is(err, memlimit.ErrNoCgroup), errors.Is(err, memlimit.ErrCgroupsNotSupported):
	case err != nil:
		log.Info("the Go memory limit is not derived from the cgroup; GOMEMLIMIT sets one", "error", err)
	case limit != math.MaxInt64:
		log.Info("the Go memory limit is set", "mib", limit>>20)
	}
}

// Go lets the heap grow to twice what is live, or to the memory limit. Without a limit nobody has said how much
// memory there is, so a large fleet's heap grows by less, at the price of more collections.
const (
	maxHeapGrowth    = 400 << 20 // bytes
	minGrowthPercent = 30
)

// growthPercent is the GOGC for a live heap without a memory limit.
func growthPercent(live uint64) int {
	return int(min(100, max(minGrowthPercent, 100*maxHeapGrowth/max(live, 1))))
}

// paceCollector applies growthPercent now and after each collection, unless GOGC or a memory limit is set.
func paceCollector() {
	if os.Getenv("GOGC") != "" || debug.SetMemoryLimit(-1) != math.MaxInt64 {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(growthPercent(live[0].Value.Uint64()))
	runtime.AddCleanup(new(*int), func(struct{}) { paceCollector() }, struct{}{})
}
