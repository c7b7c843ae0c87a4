package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/tidwall/btree/v2"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// How much is done at once. A check of a member that is dead takes as long as its time-out, so no
// share may take all slots: it starts a check only while it holds fewer than ofBalancer, and fewer than are free.
const (
	atOnce       = 512
	ofBalancer   = 128
	storeTimeout = 5 * time.Second
	// The checks of all members are spread over their interval, but nobody waits longer for the first.
	firstWithin = time.Minute
	// A member that waits for its first success is checked at once, and so many times at a short interval.
	startupWithin   = 100 * time.Millisecond
	startupChecks   = 60
	startupInterval = time.Second
)

// work is one run of a Checker. All of it belongs to Run's goroutine, but for the goroutines that
// check and store, which speak through results and stored only.
type work struct {
	ctx context.Context
	*Checker
	// view is the last state that Run has taken. It caches facts, which the members of a balancer share.
	view    state.View
	units   *state.Follower[*member]
	due     *btree.Table[*member] // those whose time has not come, the next one first
	timer   *time.Timer
	ready   map[share][]*member // those that wait for a slot, in order
	turns   []share             // the keys of ready, the next to be served first
	running map[share]int       // checks
	total   int
	passing map[pool]int // members whose last check has passed
	results chan result
	// changed are states that are not stored yet.
	changed States
	storing bool
	stored  chan error
	group   sync.WaitGroup
}

// share names the balancers that have one limit of checks at once: those of a namespace, or else a single one.
type share struct{ namespace, balancer string }

// pool names the members that can replace each other.
type pool struct {
	balancer string
	family   model.Family
}

// member is a member of a balancer that is checked.
type member struct {
	balancer string
	share    share
	ip       netip.Addr
	instance string // see model.LoadBalancer.Instances
	startup  int    // how many checks it may still get at startupInterval
	how      model.HealthCheck
	next     time.Time // the time of its next check
	number   uint64    // parts those with equal times
	busy     bool      // it is being checked, or waits for a slot
	gone     bool
	failOpen bool   // see loadbalancer.FailsOpen
	port     uint16 // with which it was checked last
	// regular is when its last check at the configured interval began. extra says that its last check came between two
	// of those. Such a check can only bring it up, so that a booting member has all its time before it is DOWN.
	regular time.Time
	extra   bool
	// How its last checks ended, in a row.
	passed, failed, unsent int32
}

func newWork(ctx context.Context, c *Checker) *work {
	return &work{
		ctx: ctx, Checker: c, view: c.config.DB.Snapshot().CacheFacts(), units: state.NewFollower[*member](state.Parts((*model.LoadBalancer).MembersByFamily)),
		due: btree.NewTableOptions(btree.TableOptions[*member]{Compare: func(a, b *member) int {
			return cmp.Or(a.next.Compare(b.next), cmp.Compare(a.number, b.number))
		}}),
		timer: time.NewTimer(time.Hour), ready: map[share][]*member{}, running: map[share]int{}, passing: map[pool]int{},
		results: make(chan result), changed: States{}, stored: make(chan error),
	}
}

// close waits for the goroutines; ctx has ended.
func (w *work) close() {
	w.timer.Stop()
	w.group.Wait()
}

// refresh takes in which members there are, and how they are to be checked.
func (w *work) refresh(units []*state.Unit[*member]) {
	for _, u := range units {
		var how *model.HealthCheck
		var instance string
		var ip netip.Addr
		var failOpen bool
		in := share{balancer: u.Key}
		if !u.Gone() {
			w.units.Run(u, func(db state.View) {
				part := u.Part.(model.Member)
				ip = handlers.MemberAddress(db.In(part.Family), u.Key, part.Listed)
				if l := db.LoadBalancer(u.Key); l != nil && l.HealthCheck != nil && ip.IsValid() {
					all := l.Checks()
					how, instance, failOpen = &all, l.Instances[part.Listed], loadbalancer.FailsOpen(db, u.Key, ip)
					if l.Origin.Namespace != "" {
						in = share{namespace: l.Origin.Namespace}
					}
				}
			})
		}
		m := u.Data
		if m != nil && (how == nil || m.instance != instance || m.ip != ip) {
			m.gone = true
			w.setPassed(m, 0)
			w.due.Delete(m)
			m, u.Data = nil, nil
		}
		switch {
		case how != nil && m == nil:
			m = &member{balancer: u.Key, share: in, ip: ip, instance: instance, how: *how, number: rand.Uint64(), port: nextPort(uint16(rand.Uint32()))}
			within := min(m.interval(), firstWithin)
			if w.healthOf(m).AwaitsFirstSuccess() {
				m.startup, within = startupChecks, startupWithin
			}
			u.Data = m
			w.plan(m, time.Now().Add(rand.N(within)))
		case how != nil:
			m.how = *how
			if soon := time.Now().Add(m.interval()); !m.busy && m.next.After(soon) {
				w.due.Delete(m)
				w.plan(m, soon)
			}
		}
		if m != nil {
			w.setFailOpen(m, failOpen)
		}
	}
	w.store()
}

// setFailOpen marks a DOWN member as soon as it gets connections. The first member that recovers then does not end
// them, because this one may have recovered too.
func (w *work) setFailOpen(m *member, failOpen bool) {
	m.failOpen = failOpen
	if h := w.healthOf(m); failOpen && h.State == model.MemberDown && !h.Draining {
		h.Draining = true
		w.record(m, h)
	}
}

func (m *member) interval() time.Duration {
	if m.startup > 0 {
		return startupInterval
	}
	return time.Duration(*m.how.Interval) * time.Second
}

func (m *member) pool() pool { return pool{m.balancer, model.FamilyOf(m.ip)} }

// setPassed sets how many checks of a member have passed in a row.
func (w *work) setPassed(m *member, n int32) {
	if m.passed > 0 {
		w.passing[m.pool()]--
	}
	if m.passed = n; n > 0 {
		w.passing[m.pool()]++
	}
	if w.passing[m.pool()] == 0 {
		delete(w.passing, m.pool())
	}
}

// healthOf returns the stored state of a member.
func (w *work) healthOf(m *member) model.MemberHealth {
	return w.config.DB.Snapshot().LoadBalancerStatus(m.balancer).HealthOf(m.ip).For(m.instance)
}

func (w *work) plan(m *member, at time.Time) {
	m.next = at
	w.due.Set(m)
}

// start begins the checks whose time has come, one of each share in turn, and sets the timer for the next one.
func (w *work) start() {
	now := time.Now()
	for m, ok := w.due.Front(); ok && !m.next.After(now); m, ok = w.due.Front() {
		w.due.Delete(m)
		if len(w.ready[m.share]) == 0 {
			w.turns = append(w.turns, m.share)
		}
		m.busy, w.ready[m.share] = true, append(w.ready[m.share], m)
	}
	for i := 0; i < len(w.turns) && w.total < atOnce; {
		s := w.turns[i]
		if w.running[s] >= min(ofBalancer, atOnce-w.total) {
			i++ // it keeps its position
			continue
		}
		m := w.ready[s][0]
		w.turns = slices.Delete(w.turns, i, i+1)
		if w.ready[s] = w.ready[s][1:]; len(w.ready[s]) > 0 {
			w.turns = append(w.turns, s)
		} else {
			delete(w.ready, s)
		}
		if m.busy = false; !m.gone {
			w.begin(m, now)
		}
	}
	if m, ok := w.due.Front(); ok {
		w.timer.Reset(time.Until(m.next))
	} else {
		w.timer.Stop()
	}
}

// result says how a check has ended.
type result struct {
	*member
	from loadbalancer.Source
	err  error
	// cutOff says that the check timed out, and the gateway's tunnels failed at its start or end.
	cutOff bool
	missed string // why the member could not be checked; empty: it was
	// beganFailOpen says that the member may have accepted connections after the check began, even if it is DOWN.
	beganFailOpen bool
}

// begin checks a member.
func (w *work) begin(m *member, now time.Time) {
	m.next = now.Add(m.interval())
	m.extra = m.startup > 0 && now.Sub(m.regular) < time.Duration(*m.how.Interval)*time.Second
	if !m.extra {
		m.regular = now
	}
	m.startup = max(m.startup-1, 0)
	from, missing := loadbalancer.ProbeSource(w.view, m.balancer, m.ip)
	if missing != nil {
		w.conclude(result{member: m, missed: missing.Error()})
		w.plan(m, m.next)
		return
	}
	m.busy = true
	m.port = nextPort(m.port)
	w.total++
	w.running[m.share]++
	how, port, failOpen := m.how, m.port, m.failOpen
	w.group.Go(func() {
		ctx, cancel := context.WithTimeout(w.ctx, time.Duration(*how.Timeout)*time.Second)
		defer cancel()
		cutOff := tunnelsFail(w.config.DB.Snapshot().View, from)
		r := result{member: m, from: from, beganFailOpen: failOpen, err: w.try(ctx, from, port, m.ip, how)}
		if errors.Is(r.err, context.DeadlineExceeded) {
			r.cutOff = cutOff || tunnelsFail(w.config.DB.Snapshot().View, from)
			r.err = fmt.Errorf("no answer within %d s", *how.Timeout)
		}
		select {
		case w.results <- r:
		case <-w.ctx.Done():
		}
	})
}

// judge takes in the end of a check.
func (w *work) judge(r result) {
	m := r.member
	m.busy = false
	w.total--
	if w.running[m.share]--; w.running[m.share] == 0 {
		delete(w.running, m.share)
	}
	if m.gone {
		return
	}
	if r.err != nil {
		r.missed = w.excuse(r)
	}
	w.conclude(r)
	w.plan(m, m.next)
}

// excuse says why a check that has failed says nothing of its member; empty: it does.
func (w *work) excuse(r result) string {
	db := w.config.DB.Snapshot().View
	var s sendError
	from, missing := loadbalancer.ProbeSource(db, r.balancer, r.ip)
	switch sw := db.Switch(r.from.Switch); {
	case errors.As(r.err, &s):
		return s.Error()
	case missing != nil:
		return missing.Error()
	case from != r.from:
		return "its router has moved"
	case sw == nil || !sw.Connected || sw.Silent:
		return fmt.Sprintf("switch %s is unresponsive", r.from.Switch)
	case r.cutOff: // workers still reach the member, and would reset its connections if it were DOWN
		return "its gateway reaches no worker through the tunnels"
	}
	return ""
}

// tunnelsFail reports whether checks have to pass tunnels that lose all probes.
func tunnelsFail(db state.View, from loadbalancer.Source) bool {
	gateway, network := db.NodeByBridge(from.Switch), db.Network(from.Network)
	return gateway != nil && network != nil && network.Type.IsTunnel() && decide.TunnelsFail(db, gateway.Hostname)
}

// conclude says what a check means for the state of its member.
func (w *work) conclude(r result) {
	m := r.member
	before := w.healthOf(m)
	now := before
	switch {
	case r.missed != "":
		w.count(unsent)
		w.setPassed(m, 0)
		m.failed, m.unsent = 0, m.unsent+1
		// What is DOWN stays so until checks succeed. A switch may be away for a moment only.
		if before.State == model.MemberUnknown || before.State == model.MemberUp && (r.from.Switch == 0 || m.unsent >= *m.how.UnhealthyAfter) {
			now.State, now.Reason = model.MemberUnknown, r.missed
		}
	case r.err != nil && m.extra:
		w.count(failed)
	case r.err != nil:
		w.count(failed)
		w.setPassed(m, 0)
		m.failed, m.unsent = m.failed+1, 0
		if before.State != model.MemberDown && m.failed >= *m.how.UnhealthyAfter {
			now.State, now.Reason = model.MemberDown, model.Shown(r.err.Error())
		}
		// Members that fail together become DOWN one after the other, and a reset would only move their clients around.
		hasConnections := before.State != model.MemberDown || before.Draining
		allFail := hasConnections && w.passing[m.pool()] == 0
		now.Draining = now.State == model.MemberDown && (allFail || r.beganFailOpen || m.failOpen)
	default:
		w.count(passed)
		w.setPassed(m, m.passed+1)
		m.failed, m.unsent, m.startup = 0, 0, 0
		if before.State == model.MemberUnknown || before.AwaitsFirstSuccess() || m.passed >= *m.how.HealthyAfter {
			now.State, now.Reason, now.Passed, now.Draining = model.MemberUp, "", m.instance != "", false
		}
	}
	if now != before {
		w.record(m, now)
		w.store()
	}
}

// record queues a member's state for the next write.
func (w *work) record(m *member, h model.MemberHealth) {
	if w.changed[m.balancer] == nil {
		w.changed[m.balancer] = map[netip.Addr]model.MemberHealth{}
	}
	w.changed[m.balancer][m.ip] = h
}

func (w *work) count(result string) { w.config.Metrics.WithLabelValues(result).Inc() }

// store has the changed states stored, unless others are being stored.
func (w *work) store() {
	if w.storing || len(w.changed) == 0 {
		return
	}
	states := w.changed
	w.changed, w.storing = States{}, true
	w.group.Go(func() {
		ctx, cancel := context.WithTimeout(w.ctx, storeTimeout)
		defer cancel()
		select {
		case w.stored <- w.config.Recorder.Checked(ctx, states):
		case <-w.ctx.Done():
		}
	})
}

// recorded takes in that states are stored. If they could not be, the next check of each member finds
// them wrong again.
func (w *work) recorded(err error) {
	w.storing = false
	if err != nil && w.ctx.Err() == nil {
		w.config.Logger.Warn("cannot store the health of load balancer members", "error", err)
	}
	w.store()
}
