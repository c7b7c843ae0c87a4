package hosts

import (
	"net/netip"
	"time"
)

// refreshes says when hosts read their configuration again: see Config.RefreshAfter.
type refreshes struct {
	after  time.Duration
	queue  []refresh          // by time, because all wait equally long
	queued map[netip.Addr]int // only the last entry of a host counts
	alarm  <-chan time.Time   // for the first entry
}

type refresh struct {
	host netip.Addr
	at   time.Time
}

func newRefreshes(after time.Duration) refreshes {
	return refreshes{after: after, queued: map[netip.Addr]int{}}
}

func (r *refreshes) schedule(host netip.Addr) {
	if len(r.queue) == 0 {
		r.alarm = time.After(r.after)
	}
	r.queue = append(r.queue, refresh{host, time.Now().Add(r.after)})
	r.queued[host]++
}

func (r *refreshes) takeDue() (hosts []netip.Addr) {
	for ; len(r.queue) > 0; r.queue = r.queue[1:] {
		first := r.queue[0]
		if wait := time.Until(first.at); wait > 0 {
			r.alarm = time.After(wait)
			break
		}
		if r.queued[first.host]--; r.queued[first.host] == 0 {
			delete(r.queued, first.host)
			hosts = append(hosts, first.host)
		}
	}
	return hosts
}
