package reconcile

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
)

// A rule takes several times more memory while it is sent or read than while it is stored. So
// large transfers share a budget, and hundreds of switches that connect at once take turns.
// Transfers of less than a portion of rules, and those of gateways, never wait.
const (
	transferBudget = 32 << 20 // bytes
	sendCost       = 400      // bytes of a rule on its way to a switch
	readCost       = 500      // bytes of a rule that was read
	auditCost      = 300      // bytes of a rule that was received and is not compared yet

	// maxReservation keeps one large switch from using up the budget.
	maxReservation = transferBudget / 4
	// slowTransfer is how long an exchange with a switch counts against the budget. After that
	// the switch is too slow for others to wait for it.
	slowTransfer = 5 * time.Second
	// gatewayHeadStart is short because a gateway may have died with the former leader, and workers must then learn of its successor.
	gatewayHeadStart = time.Second

	// Periodic audits have a budget of their own, which they hold to their end. They are slow when the
	// server is overloaded too, and to admit more of them then would add to the overload.
	auditBudget = 16 << 20 // bytes
	// auditRetry is how long an audit is postponed if there is no room for it.
	auditRetry = time.Second
	// rulesPerAudit is how many rules of all switches are read in one interval. More would keep a core busy.
	rulesPerAudit = 3_000_000
)

// reservation is a worker's part of the budget. The zero value holds nothing.
type reservation struct {
	giveBack func() // may be called more than once
}

// costOf is the part of the budget that a transfer of so many rules takes; 0: it is exempt.
func (t *target) costOf(rules, each int) int64 {
	if rules < portion {
		return 0
	}
	if n := t.e.db.Snapshot().NodeByBridge(t.dpid); n != nil && n.IsGateway() && (t.dpid != n.IntegrationDPID() || !n.RunsVMs()) {
		return 0 // it may be taking over routers
	}
	return min(int64(rules)*int64(each), maxReservation)
}

// gatewaysFirst holds the whole budget until a new leader has read the connected gateways, at most for gatewayHeadStart.
func (e *Engine) gatewaysFirst(ctx context.Context) {
	var unread []*target
	for n := range e.snap.Nodes() {
		for _, d := range []model.DPID{n.GatewayDPID(), n.TunnelDPID()} {
			if sw := e.snap.Switch(d); n.IsGateway() && sw != nil && sw.Connected {
				unread = append(unread, e.target(d))
			}
		}
	}
	if len(unread) == 0 || !e.budget.TryAcquire(transferBudget) {
		return
	}
	e.wg.Go(func() {
		defer e.budget.Release(transferBudget)
		ctx, cancel := context.WithTimeout(ctx, gatewayHeadStart)
		defer cancel()
		for len(unread) > 0 && pause.For(ctx, 5*time.Millisecond) {
			unread = slices.DeleteFunc(unread, func(t *target) bool {
				t.mu.Lock()
				defer t.mu.Unlock()
				return t.synced
			})
		}
	})
}

// reserve waits until there is room for a transfer of so many rules, unless r has been granted
// before. Called without t.mu.
func (t *target) reserve(ctx context.Context, r *reservation, rules, each int) error {
	if r.giveBack != nil {
		return nil
	}
	size := t.costOf(rules, each)
	if size == 0 {
		return nil
	}
	if err := t.e.budget.Acquire(ctx, size); err != nil {
		return fmt.Errorf("wait for other switches: %w", err)
	}
	r.giveBack = sync.OnceFunc(func() { t.e.budget.Release(size) })
	return nil
}

// stretch returns an audit interval with jitter, and longer in proportion for a fleet with more than rulesPerAudit.
func (e *Engine) stretch(d time.Duration) time.Duration {
	return jitter(max(d, d/rulesPerAudit*time.Duration(e.installed.Load())))
}

// auditIfRoom does a periodic audit unless auditBudget is used up or transfers wait. It does not wait for room,
// which would keep the worker from sending changes.
func (t *target) auditIfRoom(ctx context.Context, s Session, full bool) (postponed bool, err error) {
	t.mu.Lock()
	rules := t.installed
	if t.blocked != "" {
		rules = 0 // it is read as at the start of a session, which makes its own reservation
	}
	t.mu.Unlock()
	if size := min(t.costOf(rules, auditCost), auditBudget/4); size > 0 {
		transfersWait := !t.e.budget.TryAcquire(0)
		if transfersWait || !t.e.audits.TryAcquire(size) {
			return true, nil
		}
		defer t.e.audits.Release(size)
	}
	return false, t.audit(ctx, s, full)
}

// release ends the reservation.
func (r *reservation) release() {
	if r.giveBack != nil {
		r.giveBack()
		r.giveBack = nil
	}
}

// during runs an exchange with the switch, and lets others go on if it is slow.
func (r *reservation) during(exchange func()) {
	if r.giveBack != nil {
		defer time.AfterFunc(slowTransfer, r.giveBack).Stop()
	}
	exchange()
}

// backlog estimates how many rules are about to be sent.
func (t *target) backlog() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.staged && t.dirty.n >= portion {
		return max(t.dirty.n, maxBundle) // the plan is still adding to it
	}
	return t.dirty.n
}
