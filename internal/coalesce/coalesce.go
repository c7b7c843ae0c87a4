// Package coalesce lets concurrent callers share a result that is newer than each call. Those of singleflight would get
// one that began before theirs, and so might not show their own last write.
package coalesce

import (
	"context"
	"errors"
	"sync"
)

// Group runs at most one function for each key at a time. Its zero value is ready.
type Group[K comparable, V any] struct {
	mu     sync.Mutex
	latest map[K]*run[V]
}

type run[V any] struct {
	started bool // guarded by Group.mu
	done    chan struct{}
	value   V
	err     error
}

var errPanicked = errors.New("the shared computation has panicked")

// Do returns the result of a function that starts after this call. That is f, or the function of an earlier caller with
// the key that still waits for its turn. Only a caller that waits for another's function ends with ctx.
func (g *Group[K, V]) Do(ctx context.Context, key K, f func() (V, error)) (V, error) {
	own, other := g.join(key)
	if own == nil {
		select {
		case <-other.done:
			return other.value, other.err
		case <-ctx.Done():
			return *new(V), ctx.Err()
		}
	}
	if other != nil {
		<-other.done
	}
	g.mu.Lock()
	own.started = true
	g.mu.Unlock()
	defer g.finish(key, own)
	own.value, own.err = f()
	return own.value, own.err
}

// join returns a new run and the one before it, if there is one. Or it returns only a run that has not started.
func (g *Group[K, V]) join(key K) (own, other *run[V]) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if other = g.latest[key]; other != nil && !other.started {
		return nil, other
	}
	if g.latest == nil {
		g.latest = map[K]*run[V]{}
	}
	own = &run[V]{done: make(chan struct{}), err: errPanicked}
	g.latest[key] = own
	return own, other
}

func (g *Group[K, V]) finish(key K, r *run[V]) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.latest[key] == r {
		delete(g.latest, key)
	}
	close(r.done)
}
