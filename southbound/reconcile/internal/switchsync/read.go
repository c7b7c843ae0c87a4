package switchsync

import (
	"context"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
	"kvnet/southbound/reconcile/internal/ruleset"
)

var (
	allFlows = openflow.FlowQuery{Table: wire.AllTables}
	ownFlows = openflow.FlowQuery{Table: wire.AllTables, Cookie: flow.CookieMark, Mask: flow.CookieMask}
)

// Read reads all that the switch holds, as at the start of a session.
func (c *Conn) Read(ctx context.Context) error {
	s := c.s
	if c.link.since.After(s.since) {
		s.since = c.link.since
	}
	// The room is kept until the missing rules are sent, so that few switches have theirs in memory at once.
	if err := s.reserve(ctx, s.Version().Len(), readCost); err != nil {
		return err
	}
	s.PortsChanged()
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	s.apply(s.diff.target.WithMeters(true), 0) // it may run another release by now
	s.Release(s.diff.target.Number)
	found := s.expect(true)
	defer found.recycle()
	differences, err := c.compare(ctx, allFlows, found)
	if err != nil {
		return err
	}
	blocked := s.env.Blocks(found.foreignCookies)
	if blocked == "" {
		s.logReplacements(found.foreignSlots)
	} else if s.blocked == "" {
		s.log.Warn("switch is not programmed", "reason", blocked)
	}
	s.mu.Lock()
	s.blocked = blocked
	s.readIn = c.link.number
	s.diff.backoffs = nil
	s.mu.Unlock()
	s.log.Debug("switch read", "rules", s.counts.Rules, "groups", s.counts.Groups, "to_repair", differences)
	return s.observer.Read(ctx, c, Reading{Wanted: found.wanted, Markers: found.markers})
}

// expect begins a comparison. The first one also takes in what the target wants, which saves a pass over its rules.
func (s *Syncer) expect(full bool) *comparison {
	if s.loaded {
		return newComparison(&s.diff, full, func(*ruleset.Flow) {})
	}
	s.loaded = true
	ports, _ := s.env.Ports()
	s.mu.Lock()
	defer s.mu.Unlock()
	d := &s.diff
	d.target.Ports = ports
	for _, id := range d.target.GroupIDs() {
		d.countGroup(d.target.Group(id), 1)
	}
	s.logGroupConflicts(d.target.GroupIDs())
	return newComparison(d, full, func(f *ruleset.Flow) {
		d.countFlow(f, 1)
		s.want(f, true)
	})
}

// compare reads the switch and replaces the difference. It returns how many rules, groups and meters were not as recorded.
func (c *Conn) compare(ctx context.Context, q openflow.FlowQuery, found *comparison) (surprises int, _ error) {
	s := c.s
	defer s.room.releaseIfSlow()()
	s.inbox.forgetRemovals()
	if err := c.eachFlow(ctx, q, found.rule); err != nil {
		return 0, err
	}
	groups, err := c.groups(ctx)
	if err != nil {
		return 0, err
	}
	meters, err := c.readMeters(ctx)
	if err != nil {
		return 0, err
	}
	found.compareGroups(groups)
	found.rejectUnlimitedCopies(meters)
	for _, f := range found.finish() {
		s.observer.Installed(f, false)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.diff = found.result
	s.counts = found.counts
	s.unanswered = unanswered{}
	return found.surprises + s.meters.compare(meters), nil
}

func (s *Syncer) logReplacements(foreign map[ruleset.Slot]bool) {
	for _, f := range s.diff.additions {
		if foreign[f.Slot] {
			s.log.Warn("replacing a foreign rule", "owner", f.Rule().Owner(), "rule", f.Rule().Decode().String())
		}
	}
}

// audit compares kvnet's rules, groups and meters; with full also what the rules do.
func (c *Conn) audit(ctx context.Context, full bool) error {
	found := c.s.expect(full)
	defer found.recycle()
	surprises, err := c.compare(ctx, ownFlows, found)
	if surprises > 0 {
		c.s.cfg.Repairs.Add(float64(surprises))
		c.s.log.Warn("audit found external changes on a switch", "differences", surprises)
	}
	return err
}

// auditIfRoom does a periodic audit, or postpones it. Waiting for room would delay changes.
func (c *Conn) auditIfRoom(ctx context.Context, timer *time.Timer, full bool) error {
	release, ok := c.s.cfg.Budget.admitAudit(c.s.costOf(c.s.counts.Rules, auditCost))
	if !ok {
		timer.Reset(jitter(auditRetry))
		return nil
	}
	defer release()
	return c.audit(ctx, full)
}

// checkRemoved audits the switch if somebody else has removed a rule.
func (c *Conn) checkRemoved(ctx context.Context) error {
	cookies, gone := c.s.inbox.takeSuspects()
	// A report may be about an earlier installation of the same rule.
	for i := 0; i < len(cookies) && !gone; i++ {
		gone = true
		q := openflow.FlowQuery{Table: wire.AllTables, Cookie: cookies[i], Mask: ^uint64(0)}
		if err := c.eachFlow(ctx, q, func(*openflow.FlowStats) { gone = false }); err != nil {
			return err
		}
	}
	if !gone {
		return nil
	}
	return c.audit(ctx, false)
}
