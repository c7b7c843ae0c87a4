package switchsync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// The errors of Do.
var (
	ErrNotConnected = errors.New("the switch is not connected")
	ErrStopped      = errors.New("this server is no longer the leader")
)

// maxSuspects is how many removed rules are looked up one by one. More cause an audit.
const maxSuspects = 64

// inbox is how other goroutines reach a syncer. Its lock is held for a few assignments, so none of them waits for the syncer's work.
type inbox struct {
	signal chan struct{}

	mu           sync.Mutex
	mail         mail
	portsChanged bool
	link         link
	lastError    string
	released     uint64 // the last wave that is over
	calls        []*call
	closed       bool

	deleted  map[uint64]struct{} // cookies whose removal the switch is expected to report
	suspects []uint64            // those of the other reports
	mustRead bool
}

// mail is what has arrived since the syncer last took it. A newer version replaces an older one.
type mail struct {
	version ruleset.Version
	wave    uint64
	actions []func()
	waiters []chan struct{}
}

// link is a session with its number.
type link struct {
	session Session // nil: it has ended
	number  uint64  // 0: there has been none
	since   time.Time
}

type call struct {
	run  func(context.Context, *Conn) error
	done chan error
}

func (in *inbox) post(change func()) {
	in.mu.Lock()
	change()
	in.mu.Unlock()
	pause.Wake(in.signal)
}

func (in *inbox) take() mail {
	in.mu.Lock()
	defer in.mu.Unlock()
	m := in.mail
	in.mail = mail{version: m.version}
	return m
}

// peek returns the number of the latest version, and whether new ports or a call of Do wait.
func (in *inbox) peek() (version uint64, portsChanged, called bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.mail.version.Number, in.portsChanged, len(in.calls) > 0
}

func (in *inbox) takePortsChanged() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	changed := in.portsChanged
	in.portsChanged = false
	return changed
}

// Wake makes the syncer call Observer.Idle.
func (s *Syncer) Wake() { pause.Wake(s.inbox.signal) }

// Submit says which version is wanted. With hold, its deletions wait for Release of its number.
// The syncer runs the actions when it takes that version or a later one.
func (s *Syncer) Submit(v ruleset.Version, hold bool, actions ...func()) {
	s.inbox.post(func() {
		m := &s.inbox.mail
		m.version = v
		m.actions = append(m.actions, actions...)
		if hold {
			m.wave = v.Number
		}
	})
}

// Version returns the last one that was submitted.
func (s *Syncer) Version() ruleset.Version {
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	return s.inbox.mail.version
}

// Release allows the deletions of the versions up to a number.
func (s *Syncer) Release(number uint64) {
	s.inbox.post(func() { s.inbox.released = max(s.inbox.released, number) })
}

func (in *inbox) lastReleased() uint64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.released
}

// Added returns a channel that is closed when the switch has responded to the additions submitted so far, or cannot.
func (s *Syncer) Added() <-chan struct{} {
	done := make(chan struct{})
	in := &s.inbox
	in.post(func() {
		if in.link.session == nil || in.closed {
			close(done)
		} else {
			in.mail.waiters = append(in.mail.waiters, done)
		}
	})
	return done
}

// PortsChanged says that Environment.Ports has another result.
func (s *Syncer) PortsChanged() { s.inbox.post(func() { s.inbox.portsChanged = true }) }

// Connect gives the syncer a session on which this server is master.
func (s *Syncer) Connect(session Session) {
	in := &s.inbox
	in.post(func() {
		in.link = link{session: session, number: in.link.number + 1, since: time.Now()}
		in.lastError = ""
	})
}

// Disconnect ends a session, and reports whether it was the current one.
func (s *Syncer) Disconnect(session Session, reason error) (current bool) {
	in := &s.inbox
	in.post(func() {
		if current = in.link.session == session; !current {
			return
		}
		in.link.session = nil
		in.link.number++
		if reason != nil {
			in.lastError = reason.Error()
		}
	})
	return current
}

// Connected reports whether there is a session.
func (s *Syncer) Connected() bool { return s.inbox.currentLink().session != nil }

func (in *inbox) currentLink() link {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.link
}

func (in *inbox) fail(l link, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.link.number == l.number {
		in.lastError = err.Error()
	}
}

// FlowRemoved says that the switch has removed a rule of kvnet's, possibly with its group.
func (s *Syncer) FlowRemoved(session Session, cookie uint64, withGroup bool) {
	in := &s.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	if _, expected := in.deleted[cookie]; expected || in.link.session != session {
		remove(&in.deleted, cookie)
		return
	}
	if withGroup || len(in.suspects) == maxSuspects {
		in.mustRead = true
	} else {
		in.suspects = append(in.suspects, cookie)
	}
	s.Wake()
}

// expectRemoval records whether the switch's report about a cookie will be that of kvnet's own deletion.
func (in *inbox) expectRemoval(cookie uint64, expected bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if expected {
		put(&in.deleted, cookie, struct{}{})
	} else {
		remove(&in.deleted, cookie)
	}
}

func (in *inbox) takeSuspects() (cookies []uint64, mustRead bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	cookies = in.suspects
	mustRead = in.mustRead
	in.suspects = nil
	in.mustRead = false
	return cookies, mustRead
}

// forgetRemovals precedes a reading, which finds all that was removed until then.
func (in *inbox) forgetRemovals() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.deleted = nil
	in.suspects = nil
	in.mustRead = false
}

// Do runs a function in the syncer's goroutine, once the switch has been read. Its error ends the session.
// ctx bounds only the wait for its start.
func (s *Syncer) Do(ctx context.Context, run func(context.Context, *Conn) error) error {
	in := &s.inbox
	c := &call{run, make(chan error, 1)}
	in.post(func() {
		if in.closed {
			c.done <- ErrStopped
		} else {
			in.calls = append(in.calls, c)
		}
	})
	select {
	case err := <-c.done:
		return err
	case <-ctx.Done():
	}
	in.post(func() {
		if i := slices.Index(in.calls, c); i >= 0 {
			in.calls = slices.Delete(in.calls, i, i+1)
			c.done <- fmt.Errorf("timed out waiting for the switch, nothing is changed: %w", ctx.Err())
		}
	})
	return <-c.done
}

func (in *inbox) nextCall() *call {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.calls) == 0 {
		return nil
	}
	c := in.calls[0]
	in.calls = in.calls[1:]
	return c
}

func (in *inbox) failCalls(err error) {
	for c := in.nextCall(); c != nil; c = in.nextCall() {
		c.done <- err
	}
}

func (in *inbox) close() {
	in.post(func() { in.closed = true })
	in.failCalls(ErrStopped)
	for _, w := range in.take().waiters {
		close(w)
	}
}
