package reconcile

import (
	"context"
	"sync"
	"time"
)

// wave is a change over several switches: they delete rules only when all of them have
// those that the change adds. The planner doesn't wait for that. A change that concerns
// one switch alone is one bundle and no wave.
type wave struct {
	targets map[*target]struct{}
	over    chan struct{} // closed when the deletes may be sent
}

// pendingWaves holds the unfinished waves. Waves of one switch follow one another, and
// changes that would wait for the same wave are merged into one. So a switch is in two waves
// at most, however long another one takes to answer.
type pendingWaves struct {
	mu      sync.Mutex
	current map[*target]*wave
	next    map[*target]*wave
}

// add makes a wave of a change of live targets that drops claims. It returns nil if the
// change became part of one that has not begun yet.
func (ws *pendingWaves) add(live []*target) *wave {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	made := &wave{targets: map[*target]struct{}{}, over: make(chan struct{})}
	w := made
	for _, t := range live {
		if x := ws.next[t]; x != nil {
			w = x
			break
		}
	}
	for _, t := range live {
		x := ws.next[t]
		if x == w {
			continue
		}
		if x == nil {
			t.mu.Lock()
			t.waves++
			t.mu.Unlock()
			ws.next[t], w.targets[t] = w, struct{}{}
			continue
		}
		for u := range x.targets {
			ws.next[u], w.targets[u] = w, struct{}{}
		}
		clear(x.targets)
	}
	if w != made {
		return nil
	}
	return w
}

// begin lets a wave begin, or returns one that has to be over before.
func (ws *pendingWaves) begin(w *wave) (before *wave) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for t := range w.targets {
		if x := ws.current[t]; x != nil {
			return x
		}
	}
	for t := range w.targets {
		delete(ws.next, t)
		ws.current[t] = w
	}
	return nil
}

// end lets the deletes of a wave be sent.
func (ws *pendingWaves) end(w *wave) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for t := range w.targets {
		delete(ws.current, t)
		t.mu.Lock()
		t.wavesOver++
		t.wake()
		t.mu.Unlock()
	}
	close(w.over)
}

// runWave has a wave wait for its turn, then for the answers of its switches.
func (e *Engine) runWave(ctx context.Context, w *wave) {
	for before := e.waves.begin(w); before != nil; before = e.waves.begin(w) {
		select {
		case <-before.over:
		case <-ctx.Done():
			return
		}
	}
	if len(w.targets) == 0 {
		return // it has become part of another
	}
	if e.awaitAdds(ctx, w); ctx.Err() == nil {
		e.waves.end(w)
	}
}

// awaitAdds waits until the switches of a wave have what they must gain, at most for
// WaveTimeout. A switch that hasn't answered an earlier wave in time is not waited for.
func (e *Engine) awaitAdds(ctx context.Context, w *wave) {
	timeout := time.NewTimer(e.cfg.WaveTimeout)
	defer timeout.Stop()
	answers := make(map[*target]<-chan struct{}, len(w.targets))
	for t := range w.targets {
		t.mu.Lock()
		lagging := t.lagging
		t.mu.Unlock()
		if !lagging {
			answers[t] = t.request()
		}
	}
	for t, answer := range answers {
		for answered := false; !answered; {
			select {
			case <-answer:
				answered = true
			case <-ctx.Done():
				return
			case <-timeout.C:
				if e.lag(answers) {
					e.metrics.waves.WithLabelValues("timeout").Inc()
					return
				}
				timeout.Reset(e.cfg.WaveTimeout)
			}
		}
		delete(answers, t)
	}
	e.metrics.waves.WithLabelValues("answered").Inc()
}

// lag marks the targets that have not answered. It returns false, and marks none, if one of
// them waits for the end of a plan: then it is this server that is late, not the switch.
func (e *Engine) lag(answers map[*target]<-chan struct{}) bool {
	var late []*target
	for t, answer := range answers {
		select {
		case <-answer:
			continue
		default:
		}
		t.mu.Lock()
		staged := t.staged
		t.mu.Unlock()
		if staged {
			return false
		}
		late = append(late, t)
	}
	for _, t := range late {
		t.mu.Lock()
		t.lagging = true
		t.mu.Unlock()
		e.log.Warn("switch did not respond in time; continuing with the others", "switch", t.dpid)
	}
	return true
}

// holds reports whether a rule or group that was dropped in that wave of the switch has to
// stay yet; called with t.mu held.
func (t *target) holds(wave uint16) bool {
	// The numbers start again after the last one.
	return wave-t.wavesOver-1 < t.waves-t.wavesOver
}
