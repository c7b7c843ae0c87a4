package jobs

import "time"

// Passed reports whether a time has come. If not, the calling function runs again then.
func (s *Set) Passed(at time.Time) bool {
	if at.After(time.Now()) {
		s.RunAgainAt(at)
		return false
	}
	return true
}

// RunAgainAt makes the calling function due at a time, unless it runs before. Its object must exist.
func (s *Set) RunAgainAt(at time.Time) {
	// A stored time has no monotonic reading, so a step of the clock could make it delay other deadlines.
	at = time.Now().Add(time.Until(at))
	s.deadlines[s.running] = earlier(s.deadlines[s.running], at)
	s.next = earlier(s.next, at)
}

// Alarm receives when Update must be called although the state has not changed.
func (s *Set) Alarm() <-chan time.Time {
	if s.next.IsZero() {
		return nil
	}
	return time.After(time.Until(s.next))
}

func (s *Set) queueExpired() {
	now := time.Now()
	if s.next.After(now) {
		return
	}
	s.next = time.Time{}
	for u, at := range s.deadlines {
		if at.After(now) {
			s.next = earlier(s.next, at)
		} else {
			s.queue(u)
		}
	}
}

// earlier takes a zero deadline for none.
func earlier(deadline, other time.Time) time.Time {
	if deadline.IsZero() || other.Before(deadline) {
		return other
	}
	return deadline
}
