package switchsync

import (
	"context"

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
	s.awaitChange(ctx)
	// The room is kept until the missing rules are sent, so that few switches have theirs in memory at once.
	if err := s.reserve(ctx, s.Version().Len(), readCost); err != nil {
		return err
	}
	s.PortsChanged()
	s.recent = nil
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	s.apply(s.diff.target.WithMeters(true), 0) // it may run another release by now
	s.Release(s.diff.target.Number)
	// The observer needs the ages of the stateful flows.
	found, mismatch, err := c.compare(ctx, allFlows, s.stateful.Keys())
	defer found.recycle()
	if err != nil {
		return err
	}
	if mismatch {
		s.cfg.ConnectMismatches.Inc()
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
	s.log.Debug("switch read", "rules", s.counts.Rules, "groups", s.counts.Groups, "empty", s.diff.empty, "to_repair", found.surprises)
	return s.observer.Read(ctx, c, Reading{Wanted: found.wanted, Markers: found.markers})
}

// expect begins a comparison of the flows of some keys, and of the checksum of the others.
// The first one takes in what the target wants, and so has all flows at hand.
func (s *Syncer) expect(keys ruleset.Keys) *comparison {
	c := newComparison(&s.diff)
	c.assumed = s.readIn == 0
	c.partial = s.loaded && !keys.All()
	if s.loaded {
		for f := range s.diff.target.Flows(keys) {
			c.expect(f)
		}
	} else {
		s.mu.Lock()
		s.load(c.expect)
		s.mu.Unlock()
	}
	c.begin()
	return c
}

// compare reads the switch and replaces the difference. It compares only the flows of some keys and those in doubt
// one by one, unless the checksum of the others does not match. The caller must recycle the comparison.
func (c *Conn) compare(ctx context.Context, q openflow.FlowQuery, keys ruleset.Keys) (found *comparison, mismatch bool, err error) {
	s := c.s
	found = s.expect(keys.Union(s.uncertainKeys()))
	defer s.room.releaseIfSlow()()
	s.inbox.forgetRemovals()
	if err := c.eachFlow(ctx, q, found.rule); err != nil {
		return found, false, err
	}
	mismatch = found.mismatch()
	found.result.empty = q == allFlows && found.seen == 0 && fillable(s.diff.target)
	if mismatch && !found.result.empty {
		found.recycle()
		found = s.expect(ruleset.AllKeys)
		if err := c.eachFlow(ctx, q, found.rule); err != nil {
			return found, mismatch, err
		}
	}
	return found, mismatch, c.conclude(ctx, found)
}

// conclude adds the groups and meters to a comparison, and makes its result the difference.
func (c *Conn) conclude(ctx context.Context, found *comparison) error {
	s := c.s
	groups, err := c.groups(ctx)
	if err != nil {
		return err
	}
	meters, err := c.readMeters(ctx)
	if err != nil {
		return err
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
	found.surprises += s.meters.compare(meters)
	return nil
}

func (s *Syncer) logReplacements(foreign map[ruleset.Slot]bool) {
	for _, f := range s.diff.additions {
		if foreign[f.Slot] {
			s.log.Warn("replacing a foreign rule", "owner", f.Rule().Owner(), "rule", f.Rule().Decode().String())
		}
	}
}

// audit compares kvnet's rules, groups and meters. keys is as for compare.
func (c *Conn) audit(ctx context.Context, keys ruleset.Keys) error {
	found, mismatch, err := c.compare(ctx, ownFlows, keys)
	defer found.recycle()
	if err != nil {
		return err
	}
	if found.surprises > 0 {
		c.s.cfg.Repairs.Add(float64(found.surprises))
		c.s.log.Warn("audit found external changes on a switch", "differences", found.surprises)
	}
	if mismatch {
		c.s.cfg.AuditMismatches.Inc()
	}
	if mismatch && len(found.reencoded) > 0 {
		c.s.log.Info("switch reports correct rules in another encoding", "rules", len(found.reencoded), "example", found.reencoded[0].Decode().String())
	}
	return nil
}

// auditIfRoom does a periodic audit, or postpones it. Waiting for room would delay changes.
func (c *Conn) auditIfRoom(ctx context.Context, timer *auditTimer) error {
	release, ok := c.s.cfg.Budget.admitAudit(costOf(c.s.counts.Rules, auditCost))
	if !ok {
		timer.retry()
		return nil
	}
	defer release()
	return c.audit(ctx, ruleset.Keys{})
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
	return c.audit(ctx, ruleset.AllKeys) // the checksum would not match
}
