// Package portlimit limits the rate at which the controller works for each switch port. A guest can choose
// every byte of a frame, but not the port that it enters by.
package portlimit

import (
	"sync"
	"time"

	"golang.org/x/time/rate"

	"kvnet/model"
)

type port struct {
	sw     model.DPID
	number uint32
}

// Limits holds a token bucket for each port that was active recently. It is safe for concurrent use.
type Limits struct {
	perSecond rate.Limit
	burst     int

	mu     sync.Mutex
	ports  map[port]*rate.Limiter
	tidyAt int // how many ports there are when those that have been quiet are forgotten
}

// New makes limits of a rate and a burst size.
func New(perSecond rate.Limit, burst int) *Limits {
	return &Limits{perSecond: perSecond, burst: burst, ports: map[port]*rate.Limiter{}}
}

// Allow takes a token of a port, and reports whether there was one.
func (l *Limits) Allow(sw model.DPID, number uint32, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.ports[port{sw, number}]
	if x == nil {
		l.tidy(now)
		x = rate.NewLimiter(l.perSecond, l.burst)
		l.ports[port{sw, number}] = x
	}
	return x.AllowN(now, 1)
}

// tidy forgets ports whose buckets are full, now and then.
func (l *Limits) tidy(now time.Time) {
	if len(l.ports) < l.tidyAt {
		return
	}
	for p, x := range l.ports {
		if x.TokensAt(now) >= float64(l.burst) {
			delete(l.ports, p)
		}
	}
	l.tidyAt = max(1000, 2*len(l.ports))
}
