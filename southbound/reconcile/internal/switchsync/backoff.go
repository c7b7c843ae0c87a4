package switchsync

import (
	"maps"
	"time"

	"kvnet/southbound/flow"
)

// backoff says when to try an owner again that the switch has refused. Until then its old rules stay.
type backoff struct {
	reason string
	tries  int
	until  time.Time
}

func (d *diff) backsOff(o flow.Owner, now time.Time) bool {
	b, ok := d.backoffs[o]
	return ok && now.Before(b.until)
}

func (s *Syncer) refuse(o flow.Owner, reason string, now time.Time) {
	if s.diff.backsOff(o, now) {
		return
	}
	tries := s.diff.backoffs[o].tries
	wait := s.cfg.RefusedBackoff << min(tries, 6)
	s.cfg.Refusals.Inc()
	s.log.Warn("switch refuses rules", "owner", o, "reason", reason, "retry_in", wait)
	s.mu.Lock()
	defer s.mu.Unlock()
	put(&s.diff.backoffs, o, backoff{reason: reason, tries: tries + 1, until: now.Add(wait)})
}

// endBackoffs forgets the owners that were tried again at some time, and not refused.
func (s *Syncer) endBackoffs(tried time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.diff.backoffs, func(_ flow.Owner, b backoff) bool { return !tried.Before(b.until) })
}
