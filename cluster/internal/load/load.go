// Package load measures how slow the servers have recently been, so that timeouts can tell slow from dead.
package load

import (
	"context"
	"sync"
	"time"

	"kvnet/internal/pause"
)

const (
	// Window is how long a delay is remembered.
	Window = 10 * time.Minute
	// MaxGrace bounds how much longer a server that hangs stays in office.
	MaxGrace = 10 * time.Second
	// graceFactor allows for a next delay that is longer than all so far.
	graceFactor = 6
	// minDelay is the shortest delay that counts. The ordinary timeouts cover shorter ones.
	minDelay      = 250 * time.Millisecond
	timerInterval = 250 * time.Millisecond
	// minPause is longer than a process waits for its turn on a busy host. From then on, switches may also give up on a server.
	minPause = 5 * time.Second
)

// Monitor remembers delays. Its zero value is ready to use.
type Monitor struct {
	mu         sync.Mutex
	own, peers peaks
	stalled    time.Duration
	paused     time.Duration
	// resumed is the start of Run or the end of the last pause, and ticked when its timer has last fired.
	resumed, ticked time.Time
	// These are apart, because one stall also delays the operations in progress.
	stalls, operations series
}

// Run measures how late timers fire, until ctx ends. That covers a busy host, a CPU limit and swapping alike.
func (m *Monitor) Run(ctx context.Context) {
	m.mu.Lock()
	m.resumed = time.Now()
	m.ticked = m.resumed
	m.mu.Unlock()
	for last := time.Now(); ; {
		wait := pause.Aligned(timerInterval)
		if !pause.For(ctx, wait) {
			return
		}
		now := time.Now()
		m.addStall(now.Sub(last) - wait)
		last = now
	}
}

func (m *Monitor) addStall(late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ticked = time.Now()
	switch {
	case late < minDelay:
		return
	case late < minPause:
		m.stalled += late
	default:
		m.paused += late
		m.resumed = m.ticked
	}
	if late <= 2*MaxGrace { // else the server was suspended, which says nothing of its load
		m.own.add(m.stalls.repeated(late))
	}
}

// AddOperation records a store operation that has just succeeded.
func (m *Monitor) AddOperation(took time.Duration) {
	if took < minDelay {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.own.add(m.operations.repeated(took))
}

// AddPeer records the Delay of another server.
func (m *Monitor) AddPeer(delay time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.peers.add(min(delay, MaxGrace))
}

// Delay returns this server's longest repeated delay in the last minute.
func (m *Monitor) Delay() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.own.longest(time.Minute)
}

// Grace returns what to add to a timeout between servers. It is zero while none of them is slow.
func (m *Monitor) Grace() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return min(graceFactor*max(m.own.longest(Window), m.peers.longest(Window)), MaxGrace)
}

// Stalled returns the total time for which this server has waited for the CPU.
func (m *Monitor) Stalled() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stalled
}

// Paused returns the total time for which this server was paused or suspended.
func (m *Monitor) Paused() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.paused
}

// RunningFor returns the time since the start of Run, or since the last pause.
func (m *Monitor) RunningFor() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.ticked) >= minPause { // Run has yet to notice that pause
		return 0
	}
	return time.Since(m.resumed)
}

// series has the recent delays of one kind.
type series struct{ peaks }

// repeated records a delay that has just ended, and returns as much of it as an earlier one has reached too.
// One pause or one election of etcd says nothing of the load, however many operations it delays.
func (s *series) repeated(delay time.Duration) time.Duration {
	overlaps := time.Since(s.peaks[0].last) < delay
	earlier := s.longest(time.Minute)
	s.add(delay)
	if overlaps {
		return 0
	}
	return min(delay, earlier)
}

// peaks has the longest delay of each minute, the latest first.
type peaks [Window / time.Minute]peak

type peak struct {
	first, last time.Time
	delay       time.Duration
}

func (p *peaks) add(delay time.Duration) {
	now := time.Now()
	if now.Sub(p[0].first) >= time.Minute {
		copy(p[1:], p[:])
		p[0] = peak{first: now}
	}
	p[0].last = now
	p[0].delay = max(p[0].delay, delay)
}

func (p *peaks) longest(within time.Duration) (delay time.Duration) {
	for _, minute := range p {
		if time.Since(minute.last) < within {
			delay = max(delay, minute.delay)
		}
	}
	return delay
}
