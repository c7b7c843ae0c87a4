package asker

import "time"

const (
	pendingTimeout = 10 * time.Second // at least
	maxPending     = 1 << 16          // that begin within one pendingTimeout
)

// pending remembers what waits for a packet from a switch, which may never come. Its zero value is ready.
type pending[K comparable, V any] struct {
	recent, older map[K]V
	since         time.Time // when recent was empty
}

// add reports whether there is room for a value.
func (p *pending[K, V]) add(k K, v V, now time.Time) bool {
	if now.Sub(p.since) > pendingTimeout {
		p.recent, p.older, p.since = map[K]V{}, p.recent, now
	}
	if len(p.recent) >= maxPending {
		return false
	}
	p.recent[k] = v
	return true
}

// get returns a value, if it is pending.
func (p *pending[K, V]) get(k K) (v V, ok bool) {
	if v, ok = p.recent[k]; !ok {
		v, ok = p.older[k]
	}
	return v, ok
}

// remove reports whether a value was pending.
func (p *pending[K, V]) remove(k K) bool {
	_, ok := p.get(k)
	delete(p.recent, k)
	delete(p.older, k)
	return ok
}
