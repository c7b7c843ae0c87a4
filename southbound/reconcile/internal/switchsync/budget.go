package switchsync

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// LargeTransfer is the number of rules from which a transfer needs the budget.
	LargeTransfer = 1024

	transferBudget = 32 << 20 // bytes
	sendCost       = 600      // bytes of a rule on its way to a switch
	readCost       = 700      // of one that is expected, and may have to be sent
	auditCost      = 300      // of one that is expected and received

	// urgentBudget is apart from that of other switches. Eight gateways never wait for it, with two bridges each.
	urgentBudget = 16 * maxTransferCost
	// maxTransferCost is the most that one switch counts against a budget.
	maxTransferCost = transferBudget / 4

	// slowTransfer is how long an exchange counts against the budget. After that the switch is too slow to wait for.
	slowTransfer = 5 * time.Second

	// Periodic audits have a budget of their own, which they hold to their end. They are slow when the
	// server is overloaded too, and to admit more of them then would add to the overload.
	auditBudget = 16 << 20 // bytes
	auditRetry  = time.Second
	// rulesPerAudit is how many rules of all switches are read in one interval. More would keep a core busy.
	rulesPerAudit = 3_000_000
)

// Budget bounds the memory of large transfers, so that hundreds of switches that connect at once take turns.
type Budget struct {
	transfers queue
	urgent    queue
	audits    *semaphore.Weighted
	installed atomic.Int64 // rules on all switches
}

// NewBudget returns an unused budget.
func NewBudget() *Budget {
	return &Budget{transfers: queue{free: transferBudget}, urgent: queue{free: urgentBudget}, audits: semaphore.NewWeighted(auditBudget)}
}

// Stretch returns an audit interval with jitter, and longer in proportion for a fleet with more than rulesPerAudit.
func (b *Budget) Stretch(d time.Duration) time.Duration { return jitter(b.scale(d)) }

func (b *Budget) scale(d time.Duration) time.Duration {
	return max(d, d/rulesPerAudit*time.Duration(b.installed.Load()))
}

func jitter(d time.Duration) time.Duration { return d - d/10 + rand.N(d/5+1) }

// FirstInterval is between half an interval and a whole one, so that switches that connect together are not audited together.
func FirstInterval(d time.Duration) time.Duration { return d - rand.N(d/2+1) }

// admitAudit fails if the audits' budget is used up, or transfers wait.
func (b *Budget) admitAudit(size int64) (release func(), ok bool) {
	size = min(size, auditBudget/4)
	ok = size == 0 || !b.transfers.hasWaiters() && b.audits.TryAcquire(size)
	return func() { b.audits.Release(size) }, ok
}

// costOf returns the bytes of a transfer; 0: it is exempt.
func costOf(rules, each int) int64 {
	if rules < LargeTransfer {
		return 0
	}
	return int64(rules) * int64(each)
}

// reservation is a syncer's part of the budget. The zero value holds nothing.
type reservation struct {
	giveBack func() // may be called more than once
}

// reserve waits for room for a transfer, unless the syncer has some.
func (s *Syncer) reserve(ctx context.Context, rules, each int) error {
	unchanged := s.patience() == hasNoChange
	if unchanged { // small switches take turns too, or a thousand would be read at once
		rules = max(rules, 4*LargeTransfer)
	}
	size := min(costOf(rules, each), maxTransferCost)
	if size == 0 || s.room.giveBack != nil {
		return nil
	}
	q := &s.cfg.Budget.transfers
	if !unchanged && s.env.Urgent() {
		q = &s.cfg.Budget.urgent
	}
	t := q.join(size, s.patience())
	s.room.giveBack = sync.OnceFunc(func() { q.leave(t) })
	for signalled := false; ; signalled = true {
		select {
		case <-s.inbox.signal:
			q.hurry(t, s.patience())
		case <-t.admitted:
			if signalled {
				s.Wake() // the mail is still to be taken
			}
			return nil
		case <-ctx.Done():
			return fmt.Errorf("wait for other switches: %w", ctx.Err())
		}
	}
}

// awaitChange delays the first reading of a switch that nothing waits for, until the head start is over.
func (s *Syncer) awaitChange(ctx context.Context) {
	over, cancel := context.WithDeadline(ctx, s.cfg.HeadStartEnds)
	defer cancel()
	signalled := false
	for over.Err() == nil && s.patience() == hasNoChange {
		select {
		case <-s.inbox.signal:
			signalled = true
		case <-over.Done():
		}
	}
	if signalled {
		s.Wake() // the mail is still to be taken
	}
}

// patience orders the first readings of a term. Every later transfer has a change as its cause.
func (s *Syncer) patience() patience {
	version, portsChanged, called := s.inbox.peek()
	switch {
	case s.readIn > 0 || version != s.firstVersion || called || s.loaded && portsChanged:
		return hasChange
	case !s.loaded || s.recent != nil || version != s.diff.target.Number:
		return mayHaveChange
	}
	return hasNoChange
}

func (r *reservation) release() {
	if r.giveBack != nil {
		r.giveBack()
		r.giveBack = nil
	}
}

// releaseIfSlow lets others go on unless the returned function is called within slowTransfer.
func (r *reservation) releaseIfSlow() (done func()) {
	if r.giveBack == nil {
		return func() {}
	}
	timer := time.AfterFunc(slowTransfer, r.giveBack)
	return func() { timer.Stop() }
}
