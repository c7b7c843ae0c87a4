package reconcile

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// Config says how an Engine works. Zero durations take the defaults.
type Config struct {
	DB       *state.DB
	Handlers []desired.Handler
	Logger   *slog.Logger
	Metrics  *Metrics // nil: the counters are not published
	// ShareRules lets handlers give a rule once for many switches. One that wraps others must then keep flow.Rule.Shared.
	ShareRules bool

	// AuditInterval is the time between two comparisons of cookies and groups of
	// a switch, FullAuditInterval between two comparisons of what the rules do
	// and between two full recomputes. Defaults: 30 s and 5 min.
	AuditInterval, FullAuditInterval time.Duration
	// WaveTimeout bounds how long a change over several switches waits for the
	// adds to be answered before it deletes. Default: 500 ms.
	WaveTimeout time.Duration
	// DeleteHold bounds how long deletes on a switch wait for ports that rules
	// there need. Default: 10 s.
	DeleteHold time.Duration
	// AssembleHold bounds how long deletes on a switch that has just connected
	// wait for the other bridges of its node. Default: 2 s.
	AssembleHold time.Duration
	// RefusedBackoff is the first pause before refused rules are sent again; it
	// doubles with each refusal, up to 64 times. Default: 1 s.
	RefusedBackoff time.Duration
}

func (c *Config) defaults() {
	set := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	set(&c.AuditInterval, 30*time.Second)
	set(&c.FullAuditInterval, 5*time.Minute)
	set(&c.WaveTimeout, 500*time.Millisecond)
	set(&c.DeleteHold, 10*time.Second)
	set(&c.AssembleHold, 2*time.Second)
	set(&c.RefusedBackoff, time.Second)
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
}

// Engine keeps switches equal to what the handlers want. It works while Run runs,
// which is while this server leads; the OpenFlow server
// reports to it through Events.
type Engine struct {
	cfg       Config
	db        *state.DB
	log       *slog.Logger
	metrics   *Metrics
	announcer *announcer
	receivers []subscription // not changed once switches come
	waves     pendingWaves
	objects   objectIndex

	complete atomic.Bool // the snapshot was complete once
	planned  atomic.Bool // the first plan is made
	since    time.Time   // of the take-over; set before the first target runs

	budget    *semaphore.Weighted // of large transfers
	audits    *semaphore.Weighted // of large periodic audits
	installed atomic.Int64        // rules on all switches

	wg sync.WaitGroup

	// targetsMu lets packet-ins find a target without mu. targets is written with both locks
	// held, and may be read with either.
	targetsMu sync.RWMutex

	mu      sync.Mutex // guards the fields below
	ctx     context.Context
	targets map[model.DPID]*target
	waiting map[flow.Owner][]*model.Problem

	// The fields below belong to the goroutine of Run.
	units *desired.Follower[*owned]
	round uint32   // of replace
	specs interner // of that round
	sets  ruleSets
	jobs  []*job // unfinished, in the order of their turns
	leads bool   // false while it only keeps the plan up to date
	snap  state.Snapshot
	queue []*unit // of the full recompute that is under way
	// cached is snap with the facts that the full recompute has computed from it; nil: none yet.
	cached    *state.View
	zoneUsers zoneUsers
	// assignedZones has as keys the uint16 zones that were assigned under this leader. The workers read it.
	assignedZones sync.Map
}

// New makes an Engine. It does nothing before Run.
func New(c Config) *Engine {
	c.defaults()
	if c.ShareRules {
		c.Handlers = oneUnitPerPort(c.Handlers)
	}
	e := &Engine{cfg: c, db: c.DB, log: c.Logger, metrics: c.Metrics, announcer: newAnnouncer(),
		budget: semaphore.NewWeighted(transferBudget), audits: semaphore.NewWeighted(auditBudget),
		since: time.Now(), targets: map[model.DPID]*target{}, waiting: map[flow.Owner][]*model.Problem{},
		units: desired.Follow[*owned](c.Handlers...), waves: pendingWaves{current: map[*target]*wave{}, next: map[*target]*wave{}}}
	e.zoneUsers = zoneUsers{}
	e.objects.units = map[string][]*unit{}
	e.sets = ruleSets{byScope: map[flow.Scope]*ruleSet{}, byKey: map[uint32][]*sharedClaim{}}
	e.Receive(desired.ProbeHandler, e.hearRival)
	return e
}

// spread makes a timer whose first period is between half of d and d, so that what
// begins for many switches at once does not go on in step.
func spread(d time.Duration) *time.Timer {
	return time.NewTimer(d - time.Duration(rand.Int64N(int64(d/2)+1)))
}

// Run works until ctx ends. It may be called once.
func (e *Engine) Run(ctx context.Context) error {
	now := make(chan struct{})
	close(now)
	return e.RunFrom(ctx, now)
}

// RunFrom is Run that only plans until lead is closed, so that a new leader has its rules ready.
func (e *Engine) RunFrom(ctx context.Context, lead <-chan struct{}) error {
	sub, snap := e.db.Subscribe()
	defer sub.Close()
	defer func() {
		e.mu.Lock()
		e.ctx = nil // no worker starts any more
		e.mu.Unlock()
		e.wg.Wait()
	}()

	for !snap.Complete() {
		var err error
		if snap, _, err = sub.Next(ctx); err != nil {
			return nil
		}
	}
	e.complete.Store(true)
	// The changes that are still to be taken are those after this snapshot.
	if e.first(ctx, snap); ctx.Err() != nil {
		return nil
	}
	for leads := false; !leads; {
		select {
		case <-ctx.Done():
			return nil
		case <-sub.C():
		case <-lead:
			leads = true
		}
		// Also at the end: an older plan would undo the last changes of the former leader.
		snap, changes := sub.Take()
		e.plan(ctx, snap, changes)
	}
	e.lead(ctx)

	full := spread(e.cfg.FullAuditInterval)
	defer full.Stop()
	tick := time.NewTimer(time.Hour)
	defer tick.Stop()
	rivals := time.NewTimer(askRivals)
	defer rivals.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-rivals.C:
			e.askForRivals(now)
			rivals.Reset(pause.Aligned(askRivals))
		case <-sub.C():
			snap, changes := sub.Take()
			e.plan(ctx, snap, changes)
		case <-full.C:
			e.prune()
			e.beginFull()
			full.Reset(e.stretch(e.cfg.FullAuditInterval))
		case <-tick.C:
			if len(e.jobs) == 0 { // else it would find their changes as differences
				e.someOfFull(ctx)
			}
		}
		e.nextTurn(ctx)
		if len(e.jobs) > 0 {
			tick.Reset(0)
		} else if len(e.queue) > 0 {
			tick.Reset(5 * time.Millisecond)
		}
	}
}

// first plans everything from the first complete snapshot. If ctx ends meanwhile, no switch gets a part of the plan.
func (e *Engine) first(ctx context.Context, snap state.Snapshot) {
	e.snap = snap
	b := newBatch()
	if e.computeAll(ctx, e.units.Renew(e.view()), b); ctx.Err() != nil {
		return
	}
	e.settleSets(b)
	for sw := range snap.Switches() {
		if sw.Silent {
			e.announcer.silence(sw.DPID, true)
		}
		if sw.Connected {
			for p := range snap.SwitchPorts(sw.DPID) {
				e.portChanged(sw.DPID, p.Name, b)
			}
		}
	}
	b.unstage()
}

// lead starts the workers of the switches.
func (e *Engine) lead(ctx context.Context) {
	e.leads = true
	e.gatewaysFirst(ctx)
	e.mu.Lock()
	e.ctx, e.since = ctx, time.Now()
	e.planned.Store(true)
	for _, t := range e.targets {
		e.start(t)
		t.wake()
	}
	e.mu.Unlock()
	e.log.Info("leading: rules computed", "objects", e.units.Len(), "revision", e.snap.Revision())
}

// view is the state as handlers get it.
func (e *Engine) view() state.View {
	if e.cfg.ShareRules {
		return e.snap.SharingRules()
	}
	return e.snap.View
}

// plan takes in changes of the state.
func (e *Engine) plan(ctx context.Context, snap state.Snapshot, changes []model.Change) {
	e.snap, e.cached = snap, nil
	b := newBatch()
	for _, c := range changes {
		if c.Kind == model.KindSwitchPort {
			if p := model.Versions[*model.SwitchPort](c); len(p) > 0 {
				e.portChanged(p[0].DPID, p[0].Name, b)
			}
		}
		if c.Kind == model.KindSwitch {
			for _, sw := range model.Versions[*model.Switch](c) {
				e.forget(sw.DPID)
			}
			if old, now := model.OldNew[*model.Switch](c); now != nil && (old != nil && old.Silent) != now.Silent {
				announceRemaining(e.announcer.silence(now.DPID, now.Silent), time.Now())
			}
		}
	}
	e.advance(e.newJob(changes), b)
	e.send(ctx, b)
}

func (e *Engine) wakeNode(hostname string) {
	n := e.snap.Node(hostname)
	if n == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, d := range state.NodeBridges(n) {
		if t := e.targets[d]; t != nil {
			t.wake()
		}
	}
}

// target returns the switch's target, which it makes if there is none.
func (e *Engine) target(d model.DPID) *target {
	if t := e.existing(d); t != nil {
		return t
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.targetLocked(d)
}

func (e *Engine) targetLocked(d model.DPID) *target {
	t := e.targets[d]
	if t == nil {
		t = newTarget(e, d)
		e.targetsMu.Lock()
		e.targets[d] = t
		e.targetsMu.Unlock()
		e.start(t)
	}
	return t
}

// start starts the worker of a target; called with e.mu held.
func (e *Engine) start(t *target) {
	if e.ctx == nil || t.stop != nil {
		return
	}
	ctx, cancel := context.WithCancel(e.ctx)
	t.stop = cancel
	e.wg.Go(func() {
		defer cancel()
		t.run(ctx)
	})
}

func (e *Engine) existing(d model.DPID) *target {
	e.targetsMu.RLock()
	defer e.targetsMu.RUnlock()
	return e.targets[d]
}

// assembling reports whether the switch belongs to a node that is not complete.
func (e *Engine) assembling(d model.DPID) bool {
	s := e.db.Snapshot()
	n := s.NodeByBridge(d)
	return n != nil && !s.NodeStatus(n.Hostname).Operable()
}

// portChanged tells a switch's target that a port has come, changed or gone.
func (e *Engine) portChanged(d model.DPID, name string, b *batch) {
	t := e.existing(d)
	if t == nil {
		return
	}
	b.stage(t)
	t.mu.Lock()
	defer t.mu.Unlock()
	// The worker may have taken newer ports from the state than this change
	// knows, so that counts which is there now. Ports that went with their
	// connection are not gone: nothing is known of them until the switch is back.
	s := e.db.Snapshot()
	if sw := s.Switch(d); sw == nil || !sw.Connected {
		return
	}
	var number uint32
	p := s.SwitchPort(d, name)
	if p != nil {
		number = p.Number
	}
	if t.setPort(name, number, p != nil) {
		b.touch(t)
	}
}

// MasterUp says that this server is MASTER of the session's switch, whose ports
// are in the state.
func (e *Engine) MasterUp(s Session) {
	e.mu.Lock()
	defer e.mu.Unlock()
	t := e.targetLocked(s.DPID())
	t.mu.Lock()
	defer t.mu.Unlock()
	t.session, t.synced, t.upSince, t.lastError, t.lagging = s, false, time.Now(), "", false
	t.meterless = false // it may be another version by now
	t.rivalry.clean, t.rivalry.stale = false, false
	t.wake()
}

// SessionDown says that a session has ended.
func (e *Engine) SessionDown(s Session, reason error) {
	t := e.existing(s.DPID())
	if t == nil {
		return
	}
	t.mu.Lock()
	if t.session != s {
		t.mu.Unlock()
		return
	}
	t.session, t.synced, t.rivalry.clean = nil, false, false
	if reason != nil {
		t.lastError = reason.Error()
	}
	t.answered(t.gen)
	t.sched = nil
	t.mu.Unlock()
	// Its responders can't be removed any more: the switch counts as gone.
	announceRemaining(e.announcer.gone(s.DPID()), time.Now())
	t.wake()
}

// FlowRemoved says that a switch has removed a rule with this cookie; groupGone
// tells that it went with its group.
func (e *Engine) FlowRemoved(s Session, cookie uint64, groupGone bool) {
	if !own(cookie) {
		return
	}
	t := e.existing(s.DPID())
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// The report of a rule that was just added may overtake the worker that
	// learns that it was.
	c := t.cookies.wanting(cookie)
	_, deleted := t.deleted[cookie]
	if t.session != s || t.cookies.holder(cookie) == nil && (c == nil || !c.inflight) && (deleted || len(t.sets) == 0) {
		delete(t.deleted, cookie)
		return
	}
	t.suspects[cookie] = struct{}{}
	t.recheck = t.recheck || groupGone
	t.wake()
}

// ReasonGroupDelete is OFPRR_GROUP_DELETE (OpenFlow 1.3.5, section 7.4.2).
const ReasonGroupDelete = 3

// Events forwards the events of an OpenFlow server to an Engine. Stale is left to the
// type that embeds it.
type Events struct{ Engine *Engine }

// MasterUp passes the session on.
func (v Events) MasterUp(s *openflow.Session) { v.Engine.MasterUp(s) }

// SessionDown passes the end of the session on.
func (v Events) SessionDown(s *openflow.Session, err error) { v.Engine.SessionDown(s, err) }

// FlowRemoved passes the removal on.
func (v Events) FlowRemoved(s *openflow.Session, f openflow.FlowRemoved) {
	v.Engine.FlowRemoved(s, f.Cookie, f.Reason == ReasonGroupDelete)
}

// PacketIn passes the packet on.
func (v Events) PacketIn(s *openflow.Session, p openflow.PacketIn) { v.Engine.PacketIn(s, p) }
