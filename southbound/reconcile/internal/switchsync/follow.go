package switchsync

import (
	"context"
	"time"

	"kvnet/southbound/reconcile/internal/ruleset"
)

// followLag is how old a change must be before a follower assumes that the leader has installed it. It is longer than
// most elections, so the next leader knows which switches and rules may have been left behind.
const followLag = 5 * time.Second

// recentChange is a target that the leader may not have installed yet.
type recentChange struct {
	version ruleset.Version
	ports   ruleset.Ports
	seen    time.Time
}

// Follow keeps the checksum of a switch that another server programs, so that the first reading need not compute
// the wanted rules. Nothing counts as installed before that reading. Follow returns when it has more to do even without
// a change; zero: never. Its last call must return before Run begins.
func (s *Syncer) Follow() (next time.Time) {
	if s.loaded {
		return s.followChanges()
	}
	s.inbox.takePortsChanged()
	if _, known := s.env.Ports(); known {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.diff.target.Version = s.Version()
		s.load(func(*ruleset.Flow) {})
	}
	return time.Time{}
}

// following reports whether the difference is only assumed, because this syncer has never read its switch.
func (s *Syncer) following() bool { return s.loaded && s.readIn == 0 }

// followWithoutSession keeps a switch that the leader has not reached from holding old versions in memory.
// It does nothing at the beginning of a term, when most sessions are about to come.
func (s *Syncer) followWithoutSession(ctx context.Context) (next time.Time) {
	s.takeMail()
	if time.Since(s.since) < followLag {
		return s.since.Add(followLag)
	}
	if r := s.recent; r != nil && time.Since(r.seen) >= followLag {
		if s.reserve(ctx, s.diff.target.WithVersion(r.version).Len(), auditCost) != nil {
			return time.Time{}
		}
	}
	return s.followChanges()
}

func (s *Syncer) followChanges() (next time.Time) {
	if r := s.recent; r != nil {
		if time.Since(r.seen) < followLag {
			return r.seen.Add(followLag)
		}
		s.assume(s.diff.target.WithPorts(r.ports))
		s.assume(s.diff.target.WithVersion(r.version))
		s.recent = nil
	}
	version := s.Version()
	portsChanged := s.inbox.takePortsChanged()
	if !portsChanged && version.Number == s.diff.target.Number {
		return time.Time{}
	}
	s.recent = &recentChange{version: version, ports: s.diff.target.Ports, seen: time.Now()}
	if portsChanged {
		if ports, known := s.env.Ports(); known {
			s.recent.ports = ports
		}
	}
	return s.recent.seen.Add(followLag)
}

// load takes in all that the target wants, and shows each flow to a function. The caller holds s.mu.
func (s *Syncer) load(visit func(*ruleset.Flow)) {
	s.loaded = true
	d := &s.diff
	d.target.Ports, _ = s.env.Ports()
	for _, id := range d.target.GroupIDs() {
		d.countGroup(d.target.Group(id), 1)
	}
	s.logGroupConflicts(d.target.GroupIDs())
	for f := range d.target.Flows(ruleset.AllKeys) {
		d.countFlow(f, 1)
		s.want(f, true)
		visit(f)
	}
}

// assume is apply for a change that another server has installed.
func (s *Syncer) assume(c ruleset.Change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := &s.diff
	for f := range d.target.Flows(c.Keys) {
		d.countFlow(f, -1)
		s.want(f, false)
	}
	for f := range c.To.Flows(c.Keys) {
		d.countFlow(f, 1)
		s.want(f, true)
	}
	for _, id := range c.Groups {
		d.countGroup(d.target.Group(id), -1)
		d.countGroup(c.To.Group(id), 1)
	}
	d.target = c.To
	s.diff = d.settled()
	s.logGroupConflicts(c.Groups)
}
