package announce

import (
	"container/list"
	"time"
)

// An upstream router can miss every gratuitous ARP of a failover, and many keep an entry for hours. So the
// responders of a switch take turns to send their flow.Announcement.Refresh.
const (
	// refreshInterval is the least time between two refreshes of an address.
	refreshInterval = 30 * time.Second
	// refreshGap is the least time between two refreshes of a switch. Routers limit the ARP packets that they process.
	refreshGap = 100 * time.Millisecond
)

// refreshQueue has the responders of a switch in the order of their next refresh.
type refreshQueue struct {
	responders list.List
	lastSent   time.Time
}

// add appends a responder, unless it is queued. So a rule that changes often keeps its position.
func (q *refreshQueue) add(r *responder) {
	if r.queued == nil {
		r.queued = q.responders.PushBack(r)
		r.refreshAt = time.Now().Add(refreshInterval)
	}
}

func (q *refreshQueue) remove(r *responder) {
	if r.queued != nil {
		q.responders.Remove(r.queued)
		r.queued = nil
	}
}

// takeDue returns at most one packet to send now, and when the next is due; zero: the queue is empty.
func (q *refreshQueue) takeDue(now time.Time) (due []duePacket, next time.Time) {
	for q.responders.Len() > 0 {
		r := q.responders.Front().Value.(*responder)
		if wait := max(r.refreshAt.Sub(now), q.lastSent.Add(refreshGap).Sub(now)); wait > 0 {
			return due, now.Add(wait)
		}
		r.refreshAt = now.Add(refreshInterval)
		q.responders.MoveToBack(r.queued)
		if r.isHereAlone() && r.wanted.Refresh != "" {
			q.lastSent = now
			due = append(due, duePacket{announcement: r.wanted, kind: refresh})
		}
	}
	return nil, time.Time{}
}
