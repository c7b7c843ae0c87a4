package reconcile

import (
	"slices"
	"time"

	"golang.org/x/time/rate"

	"kvnet/model"
	"kvnet/southbound/reconcile/internal/plan"
)

// Each update costs a bundle and a revalidation on every switch that it concerns. A client that waits for its responses
// never gets ahead of the planner, so a burst has to be batched on purpose.
const (
	// A kind is in a burst after burstLength updates, until it has had fewer than one in each batchInterval.
	burstLength   = 20
	batchInterval = 100 * time.Millisecond
	// burstGap ends a batch early, because its client may be waiting for the result.
	burstGap = 10 * time.Millisecond
)

// batcher says when the planner takes the pending changes. Each kind is counted apart, so that a burst of ports delays no router.
type batcher struct {
	updates map[model.Kind]*rate.Limiter
	began   time.Time // of the present batch; zero: there is none
}

// delay returns how long some changes wait, unless more arrive.
func (b *batcher) delay(changes []model.Change, now time.Time) time.Duration {
	mayWait := func(c model.Change) bool {
		l := b.updates[c.Kind]
		return l != nil && l.TokensAt(now) < 1 && !isUrgent(c)
	}
	if len(changes) == 0 || slices.ContainsFunc(changes, func(c model.Change) bool { return !mayWait(c) }) {
		return 0
	}
	if b.began.IsZero() {
		b.began = now
	}
	return min(burstGap, b.began.Add(batchInterval).Sub(now))
}

// taken counts an update.
func (b *batcher) taken(changes []model.Change, now time.Time) {
	b.began = time.Time{}
	counted := map[model.Kind]bool{}
	for _, c := range changes {
		if counted[c.Kind] {
			continue
		}
		counted[c.Kind] = true
		if b.updates[c.Kind] == nil {
			b.updates[c.Kind] = rate.NewLimiter(rate.Every(batchInterval), burstLength)
		}
		b.updates[c.Kind].AllowN(now, 1)
	}
}

// isUrgent reports whether a change may be a failover, a migration or a Deny.
func isUrgent(c model.Change) bool {
	old, wasPort := c.Old.(*model.Port)
	if now, isPort := c.New.(*model.Port); wasPort && isPort {
		// Labels decide which peers a Deny matches.
		return !slices.Equal(old.FirewallPolicies, now.FirewallPolicies) || old.Labels != nil && !old.Labels.Equal(now.Labels)
	}
	return c.Kind == model.KindFirewallPolicy || plan.IsUrgent(c)
}
