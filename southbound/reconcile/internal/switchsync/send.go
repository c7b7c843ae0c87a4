package switchsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// MaxBundle bounds the messages of a bundle. Open vSwitch commits 20,000 in 0.02 s; smaller bundles
// bound what one refusal sends again.
const MaxBundle = 10_000

// bundleSize makes room for the longest firewall policy, because its ports pass nothing while the switch has only a part of it.
func bundleSize(ops []op) int {
	policyRules := 0
	for _, o := range ops {
		if o.kind == flowAdd && (o.flow.Table == flow.TableFirewallRules || o.flow.Table == flow.TableFirewallRules6) {
			policyRules++
		}
	}
	return min(MaxBundle+policyRules, maxFill)
}

// flush sends all that may be sent. After a refusal it goes on without the refused owners.
func (c *Conn) flush(ctx context.Context) error {
	s := c.s
	if s.diff.empty {
		if err := c.fill(ctx); err != nil {
			return err
		}
		s.listAdditions()
	}
	now := time.Now()
	for s.blocked == "" {
		var err error
		accepted, meterErr := c.setMeters(ctx, func() (replied bool) {
			var ops []op
			if ops, err = c.nextMessages(ctx, now); err == nil {
				err = c.send(ctx, ops)
			}
			return err == nil && len(ops) > 0
		})
		refused, isRefused := errors.AsType[*RefusedError](err)
		switch {
		case meterErr != nil, err != nil && !isRefused:
			return cmp.Or(meterErr, err)
		case !accepted: // the rules are others now
			continue
		case !isRefused:
			s.endBackoffs(now)
			return nil
		}
		s.inbox.fail(c.link, refused.cause)
		if len(refused.reasons) == 0 {
			return err // the same would be refused again
		}
		for owner, reason := range refused.reasons {
			s.refuse(owner, reason, time.Now())
		}
	}
	return nil
}

// prepare is nextMessages once the switch has confirmed the meters, for bundles that are too large to risk.
func (c *Conn) prepare(ctx context.Context, now time.Time) ([]op, error) {
	if _, err := c.setMeters(ctx, func() bool { return false }); err != nil {
		return nil, err
	}
	return c.nextMessages(ctx, now)
}

// nextMessages does what must precede the next bundles, and returns their messages.
func (c *Conn) nextMessages(ctx context.Context, now time.Time) ([]op, error) {
	b := c.s.nextBatch(now)
	if len(b.additions) == 0 {
		return b.ops, nil
	}
	packets, err := c.s.observer.Sending(ctx, c, b.additions)
	for _, p := range packets {
		b.ops = append(b.ops, op{kind: packetOut, owner: p.Owner, message: p.Message})
	}
	return b.ops, err
}

// Delete deletes some of the Unwanted rules at once.
func (c *Conn) Delete(ctx context.Context, flows []*ruleset.Flow) error {
	ops := make([]op, len(flows))
	for i, f := range flows {
		ops[i] = c.s.diff.deletion(f)
	}
	return c.send(ctx, ops)
}

// Replace sends the whole difference, also to a blocked switch, and then deletes rules and groups of another controller.
// That is one bundle if it fits. It stops at the first refusal, with a *RefusedError.
func (c *Conn) Replace(ctx context.Context, rules openflow.FlowQuery, groups []uint32) error {
	c.s.listAdditions()
	ops, err := c.prepare(ctx, time.Now())
	if err != nil {
		return err
	}
	for owner, b := range c.s.diff.backoffs {
		return &RefusedError{reasons: map[flow.Owner]string{owner: b.reason}}
	}
	ops = append(ops, op{kind: foreignFlowDelete, message: openflow.DeleteFlows(rules.Table, rules.Cookie, rules.Mask)})
	for _, id := range groups {
		ops = append(ops, op{kind: foreignGroupDelete, message: openflow.DeleteGroup(id)})
	}
	slices.SortStableFunc(ops, func(a, b op) int { return cmp.Compare(a.kind, b.kind) })
	return c.send(ctx, ops)
}

// RefusedError says that a switch has refused a bundle, of which nothing is in force.
type RefusedError struct {
	cause   error
	reasons map[flow.Owner]string
	partial bool // earlier bundles are in force
}

func (e *RefusedError) Unwrap() error { return e.cause }

func (e *RefusedError) Error() string {
	effect := "nothing is changed"
	if e.partial {
		effect = "only some of kvnet's rules are installed, and none is deleted"
	}
	for owner, reason := range e.reasons {
		return fmt.Sprintf("the switch refuses rules of %s, %s: %s", owner, effect, reason)
	}
	return fmt.Sprintf("the switch refuses it, %s: %v", effect, e.cause)
}

func (c *Conn) send(ctx context.Context, all []op) error {
	s := c.s
	partial := false
	for ops := range slices.Chunk(all, bundleSize(all)) {
		msgs := make([]openflow.Message, len(ops))
		for i, o := range ops {
			msgs[i] = o.message
			if o.flow != nil { // the switch's report may overtake its response
				s.inbox.expectRemoval(o.flow.Cookie, o.kind != flowAdd)
			}
		}
		began := time.Now()
		s.awaitResponse(unanswered{ops: ops})
		err := c.bundle(ctx, msgs)
		if refused, ok := errors.AsType[*openflow.BundleError](err); ok {
			s.awaitResponse(unanswered{})
			return &RefusedError{cause: err, reasons: reasonsOf(refused, ops), partial: partial}
		}
		if err != nil {
			return err
		}
		s.cfg.Bundles.Observe(time.Since(began).Seconds())
		s.confirm(ops)
		partial = true
	}
	return nil
}

func (s *Syncer) awaitResponse(u unanswered) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u.version = s.diff.target.Number
	s.unanswered = u
}

func reasonsOf(e *openflow.BundleError, ops []op) (reasons map[flow.Owner]string) {
	for _, r := range e.Refused {
		if r.Index >= 0 && r.Index < len(ops) && ops[r.Index].owner != "" {
			put(&reasons, ops[r.Index].owner, r.Text)
		}
	}
	return reasons
}

// confirm takes what is in force out of the difference.
func (s *Syncer) confirm(ops []op) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unanswered = unanswered{}
	var sent [len(metricLabels)]int
	for _, o := range ops {
		sent[o.kind]++
		switch o.kind {
		case flowAdd:
			remove(&s.diff.additions, o.flow.Cookie)
			s.counts.add(o.flow.Table, 1)
			if o.replaced != nil {
				s.forget(o.replaced)
			}
			s.observer.Installed(o.flow, true)
		case flowDelete, strayDelete:
			s.forget(o.flow)
			s.observer.Installed(o.flow, false)
		case groupAdd, groupModify, groupDelete:
			remove(&s.diff.groups, o.group)
		}
	}
	s.counts.Groups += sent[groupAdd] - sent[groupDelete]
	for kind, n := range sent {
		if n > 0 {
			s.cfg.Messages.WithLabelValues(metricLabels[kind]).Add(float64(n))
		}
	}
}

// forget drops an unwanted rule that the switch no longer has.
func (s *Syncer) forget(f *ruleset.Flow) {
	if s.diff.removals[f.Cookie].Flow == f {
		remove(&s.diff.removals, f.Cookie)
		s.counts.add(f.Table, -1)
		return
	}
	s.diff.strays = slices.DeleteFunc(s.diff.strays, func(x *ruleset.Flow) bool { return x == f })
}
