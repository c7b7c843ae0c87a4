package switchsync

import (
	"context"
	"errors"
	"sync"
	"time"

	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// maxFill bounds the rules of the bundle that fills an empty switch, so that it fits into one switch's part of the budget.
const maxFill = 5 * MaxBundle

// fillable reports whether a target is worth streaming, and fits.
func fillable(t ruleset.Target) bool { return t.Len() >= LargeTransfer && t.Len() <= maxFill }

// stream has the buffers of one bundle.
type stream struct {
	bytes []byte
	msgs  []openflow.Message
}

// streams are reused, because after a power failure one switch is filled after another.
var streams = sync.Pool{New: func() any { return new(stream) }}

// fill sends an empty switch all its rules, without keeping or sorting the unlisted ones. They are one bundle, so no
// packet meets a part of them. If any is refused, the switch stays empty, and flush finds the owner in the usual way.
func (c *Conn) fill(ctx context.Context) error {
	s := c.s
	ops, err := c.prepare(ctx, time.Now())
	if err != nil || len(s.diff.backoffs) > 0 || !fillable(s.diff.target) {
		return err
	}
	b := streams.Get().(*stream)
	defer streams.Put(b)
	counts, ok := b.encode(&s.diff, ops)
	if !ok {
		return nil
	}
	began := time.Now()
	s.awaitResponse(unanswered{ops: ops, all: s.diff.target})
	if err := c.bundle(ctx, b.msgs); errors.As(err, new(*openflow.BundleError)) {
		s.awaitResponse(unanswered{})
		return nil
	} else if err != nil {
		return err
	}
	s.cfg.Bundles.Observe(time.Since(began).Seconds())
	s.cfg.Messages.WithLabelValues(metricLabels[flowAdd]).Add(float64(counts.Rules))
	s.mu.Lock()
	s.diff.empty = false
	counts.Groups = s.counts.Groups
	s.counts = counts
	s.mu.Unlock()
	s.confirm(ops)
	return nil
}

// encode puts the unlisted flows among the other messages, and counts them. It fails if one is invalid.
func (b *stream) encode(d *diff, ops []op) (counts Counts, ok bool) {
	b.bytes = b.bytes[:0]
	clear(b.msgs)
	b.msgs = b.msgs[:0]
	for ; len(ops) > 0 && ops[0].kind < flowAdd; ops = ops[1:] {
		b.msgs = append(b.msgs, ops[0].message)
	}
	for f := range d.unlisted {
		if f.Err != nil {
			return counts, false
		}
		var m openflow.Message
		b.bytes, m = openflow.AppendAddFlow(b.bytes, f.EncodedRule, f.Cookie)
		b.msgs = append(b.msgs, m)
		counts.add(f.Table, 1)
	}
	for _, o := range ops {
		b.msgs = append(b.msgs, o.message)
	}
	return counts, true
}

// listAdditions gives up streaming.
func (s *Syncer) listAdditions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for f := range s.diff.unlisted {
		put(&s.diff.additions, f.Cookie, f.Clone())
	}
	s.diff.empty = false
}
