package announce

import (
	"slices"
	"time"

	"kvnet/southbound/flow"
)

// After an uplink has changed, physical switches have its MACs on the former port. So all that leaves by it is announced again.
const (
	// A switch starts at most uplinkBatch announcements in each uplinkGap.
	uplinkBatch = 100
	uplinkGap   = 100 * time.Millisecond
	// uplinkRetry is the time between two looks at addresses that may be elsewhere, as during a migration.
	uplinkRetry = time.Second
	// uplinkTimeout ends that wait. Most switches have forgotten a MAC by then.
	uplinkTimeout = 5 * time.Minute
)

// uplinkQueue has the responders of a switch that are still to be announced on a changed uplink, each once.
type uplinkQueue struct {
	changed    map[flow.Port]bool // whose responders are not queued yet
	responders []*responder
	lastBatch  time.Time
	stalled    bool // all responders have to wait
}

// UplinkChanged announces all addresses again that leave by a port, once the switch has its rules.
func (s *Switch) UplinkChanged(port string) {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	if s.uplinks.changed == nil {
		s.uplinks.changed = map[flow.Port]bool{}
	}
	s.uplinks.changed[flow.NamedPort(port)] = true
	s.wake()
}

// enqueue adds the responders of the changed uplinks.
func (q *uplinkQueue) enqueue(s *Switch, now time.Time) {
	if len(q.changed) == 0 {
		return
	}
	for _, r := range s.bySlot {
		if r.wanted == nil || !slices.ContainsFunc(r.wanted.Ports, func(p flow.Port) bool { return q.changed[p] }) {
			continue
		}
		if r.uplinkDeadline.IsZero() {
			q.responders = append(q.responders, r)
		}
		r.uplinkDeadline = now.Add(uplinkTimeout)
	}
	q.changed = nil
	q.stalled = false
}

// nextBatch returns when startBatch has work; zero: the queue is empty.
func (q *uplinkQueue) nextBatch(now time.Time) time.Time {
	switch {
	case len(q.responders) == 0:
		return time.Time{}
	case q.lastBatch.IsZero():
		return now
	case q.stalled:
		return q.lastBatch.Add(uplinkRetry)
	}
	return q.lastBatch.Add(uplinkGap)
}

// startBatch schedules the announcements of the first responders, if it is time. Those that must wait go to the end.
func (q *uplinkQueue) startBatch(now time.Time) {
	if next := q.nextBatch(now); next.IsZero() || next.After(now) {
		return
	}
	batch := q.responders[:min(len(q.responders), uplinkBatch)]
	q.responders = q.responders[len(batch):]
	q.lastBatch = now
	q.stalled = len(q.responders) == 0
	for _, r := range batch {
		switch {
		case r.wanted == nil || now.After(r.uplinkDeadline):
		case !r.isHereAlone():
			q.responders = append(q.responders, r)
			continue
		default:
			r.schedule = slices.DeleteFunc(r.schedule, func(t transmission) bool { return t.kind == newUplink })
			r.plan(newUplink, 0)
			r.plan(newUplink, repeats...)
		}
		r.uplinkDeadline = time.Time{}
	}
	if len(q.responders) == 0 {
		q.responders = nil // it would keep the batches alive
	}
}
