package pause

import (
	"context"
	"time"
)

// For waits for d. It returns false, at once, if ctx ends before or has ended.
func For(ctx context.Context, d time.Duration) bool {
	if ctx.Err() != nil {
		return false
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Wake signals the goroutine that waits on c, a channel with room for one. It never blocks: one pending signal is enough.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Aligned returns the time until the clock's next multiple of interval. Periodic tasks that wait for
// it wake the process together, and waking costs an idle server more than their work does.
func Aligned(interval time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(interval).Add(interval).Sub(now)
}
