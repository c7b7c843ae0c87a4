package workload

import (
	"context"
	"time"
)

const (
	pollInterval  = 50 * time.Millisecond
	retryInterval = 200 * time.Millisecond
	// lateArrival is how long a packet may take before it counts as dropped.
	lateArrival = 2 * time.Second
)

// epoch is the moment from which ticks count.
var epoch = time.Now()

// sleep reports whether ctx has lasted.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// tick sleeps until the next multiple of interval. So all flows wake up together, which saves much CPU time in User-Mode Linux.
func tick(ctx context.Context, interval time.Duration) bool {
	return sleep(ctx, interval-time.Since(epoch)%interval)
}

// until reports whether a condition has held before ctx ended.
func until(ctx context.Context, holds func() bool) bool {
	for !holds() {
		if !tick(ctx, pollInterval) {
			return false
		}
	}
	return true
}

// within is until with a timeout.
func within(ctx context.Context, timeout time.Duration, holds func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return until(ctx, holds)
}
