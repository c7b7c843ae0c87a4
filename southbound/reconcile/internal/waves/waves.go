// Package waves orders a change over several switches: they delete rules only when all of them have those that it adds.
// That protects traffic and not isolation, so a timeout bounds the wait.
package waves

import (
	"context"
	"sync"
	"time"
)

// Switch is a syncer. Its methods do not block.
type Switch interface {
	comparable
	// Added returns a channel that is closed when the switch has responded to all additions so far.
	Added() <-chan struct{}
	// Release allows the deletions of the versions up to a number.
	Release(number uint64)
}

// Coordinator runs waves. Those of one switch follow one another, and changes that would wait for the same
// wave are merged. So a switch is in two waves at most, however long another one takes to respond.
type Coordinator[S Switch] struct {
	timeout time.Duration
	ended   func(late []S)
	running sync.WaitGroup

	mu            sync.Mutex
	current, next map[S]*wave[S]
	// overdue has the switches that a wave has waited for in vain. No other waits for them until they have responded.
	overdue map[S]<-chan struct{}
}

type wave[S Switch] struct {
	versions map[S]uint64
	over     chan struct{}
}

// New returns a coordinator that reports the end of each wave, with the switches that did not respond in time.
func New[S Switch](timeout time.Duration, ended func(late []S)) *Coordinator[S] {
	return &Coordinator[S]{timeout: timeout, ended: ended, current: map[S]*wave[S]{}, next: map[S]*wave[S]{}, overdue: map[S]<-chan struct{}{}}
}

// Add releases the deletions of a version, which the switches have been given, once all have its additions. It does not wait.
func (c *Coordinator[S]) Add(ctx context.Context, number uint64, switches []S) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var w *wave[S]
	for i := 0; w == nil && i < len(switches); i++ {
		w = c.next[switches[i]]
	}
	if w == nil {
		w = &wave[S]{versions: map[S]uint64{}, over: make(chan struct{})}
		c.running.Go(func() { c.run(ctx, w) })
	}
	for _, s := range switches {
		if other := c.next[s]; other != nil && other != w {
			for member, version := range other.versions {
				c.next[member] = w
				w.versions[member] = version
			}
			clear(other.versions)
		}
		c.next[s] = w
		w.versions[s] = number
	}
}

// Wait waits for the waves, which end with their context.
func (c *Coordinator[S]) Wait() { c.running.Wait() }

func (c *Coordinator[S]) run(ctx context.Context, w *wave[S]) {
	responses, earlier := c.begin(w)
	for ; earlier != nil; responses, earlier = c.begin(w) {
		select {
		case <-earlier.over:
		case <-ctx.Done():
			return
		}
	}
	if len(w.versions) == 0 {
		return // it has become part of another
	}
	waiting, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for _, response := range responses {
		select {
		case <-response:
		case <-waiting.Done():
		}
	}
	if ctx.Err() == nil {
		c.ended(c.end(w, responses))
	}
}

// begin asks the switches of a wave for their responses, or returns a wave that must be over first.
func (c *Coordinator[S]) begin(w *wave[S]) (responses map[S]<-chan struct{}, earlier *wave[S]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for s := range w.versions {
		if earlier = c.current[s]; earlier != nil {
			return nil, earlier
		}
	}
	for s, response := range c.overdue {
		if closed(response) {
			delete(c.overdue, s)
		}
	}
	responses = make(map[S]<-chan struct{}, len(w.versions))
	for s := range w.versions {
		delete(c.next, s)
		c.current[s] = w
		if c.overdue[s] == nil {
			responses[s] = s.Added()
		}
	}
	return responses, nil
}

func (c *Coordinator[S]) end(w *wave[S], responses map[S]<-chan struct{}) (late []S) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for s, response := range responses {
		if !closed(response) {
			c.overdue[s] = response
			late = append(late, s)
		}
	}
	for s, number := range w.versions {
		delete(c.current, s)
		s.Release(number)
	}
	close(w.over)
	return late
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
