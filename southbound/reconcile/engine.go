package reconcile

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"kvnet/internal/pause"
	"kvnet/internal/unwind"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/announce"
	"kvnet/southbound/reconcile/internal/holddown"
	"kvnet/southbound/reconcile/internal/plan"
	"kvnet/southbound/reconcile/internal/switchsync"
	"kvnet/southbound/reconcile/internal/waves"
	"kvnet/southbound/reconcile/internal/zones"
)

// Config says how an Engine works. Zero durations take the defaults.
type Config struct {
	DB       *state.DB
	Handlers []desired.Handler // one that wraps others must keep flow.Rule.Shared
	Logger   *slog.Logger
	Metrics  *Metrics // nil: the counters are not published
	// AddHoldDowns stores new hold-downs and returns the store's revision. It needs EndHoldDowns to run.
	// If it is nil, nothing is held down after a restore, and the next leader does not learn what a lost node has.
	AddHoldDowns func(context.Context, []*model.HoldDown) (int64, error)
	// Progress fires when rules have been planned, or a switch has confirmed some. It may be nil.
	Progress *pause.Broadcast
	// HeadStart returns how long a new leader serves only the switches that have a change. It may be nil.
	HeadStart func() time.Duration

	// AuditInterval is the time between two comparisons of a switch's rules, groups and meters.
	// FullAuditInterval is that between two full recomputes, and also bounds AuditInterval.
	// Defaults: 30 s and 5 min.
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
	cfg           Config
	syncers       switchsync.Config
	announcer     *announce.Announcer
	waves         *waves.Coordinator[*target]
	holdDowns     *holddown.Keeper
	subscriptions []subscription // not changed once switches come
	running       sync.WaitGroup

	// These belong to the goroutine of Run, except for the planner's catalog.
	planner *plan.Planner
	zones   *zones.Registry
	// latest is the last state that the planner has taken, and awaited the next one to become the progress.
	latest, awaited takenState
	changedUplinks  map[decide.UplinkChange]changedUplink

	progress atomic.Pointer[holddown.Plan] // nil until the engine leads
	hasPlan  atomic.Bool

	mu      sync.RWMutex
	ctx     context.Context // of the syncers; nil: none may run
	targets map[model.DPID]*target
}

// takenState is a state, and the number of the planner's update that led to it.
type takenState struct {
	db     state.Snapshot
	update uint64
}

// verifyPause is the time between two steps of the planner's verification.
const verifyPause = 5 * time.Millisecond

// New makes an Engine. It does nothing before Run.
func New(c Config) *Engine {
	c.defaults()
	m := c.Metrics
	e := &Engine{cfg: c, announcer: announce.New(c.Logger, c.runsAt), targets: map[model.DPID]*target{}}
	e.changedUplinks = map[decide.UplinkChange]changedUplink{}
	e.planner = plan.New(plan.Config{Handlers: c.Handlers, Logger: c.Logger, Computed: m.recomputed, Differences: m.differences})
	e.syncers = switchsync.Config{
		Logger: c.Logger, Budget: switchsync.NewBudget(),
		AuditInterval: min(c.AuditInterval, c.FullAuditInterval),
		DeleteHold:    c.DeleteHold, AssembleHold: c.AssembleHold, RefusedBackoff: c.RefusedBackoff,
		Messages: m.messages, Bundles: m.bundles, Refusals: m.refused, Repairs: m.repairs,
		ConnectMismatches: m.mismatches.WithLabelValues("connect"), AuditMismatches: m.mismatches.WithLabelValues("audit"),
	}
	e.holdDowns = holddown.New(c.DB, confirmations{e}, c.AddHoldDowns, c.Logger)
	e.waves = waves.New(c.WaveTimeout, e.waveEnded)
	e.zones = zones.NewRegistry(func(d model.DPID) *zones.Tracker {
		if t := e.existing(d); t != nil {
			return t.zones
		}
		return nil
	})
	e.Receive(desired.ProbeHandler, func(d model.DPID, _ uint32, frame []byte) {
		if t := e.existing(d); t != nil {
			t.responders.Receive(frame)
		}
	})
	return e
}

// HasPlan reports whether the engine has computed the rules of the whole state once.
func (e *Engine) HasPlan() bool { return e.hasPlan.Load() }

// Planned reports whether it has, and leads.
func (e *Engine) Planned() bool { return e.progress.Load() != nil }

// HasPlanned reports whether the rules that switches get follow a revision of the store, or a later one.
func (e *Engine) HasPlanned(revision int64) bool {
	p := e.progress.Load()
	return p != nil && p.DB.Revision() >= revision
}

// HasPlannedFor reports whether the rules that switches get follow a state that passes a test, or a later one.
func (e *Engine) HasPlannedFor(test func(state.Snapshot) bool) bool {
	p := e.progress.Load()
	return p != nil && test(p.DB)
}

// HasConfirmed reports whether a switch has installed all that is planned for the picked owners.
func (e *Engine) HasConfirmed(d model.DPID, picks func(flow.Owner) bool) bool {
	t := e.existing(d)
	return t != nil && t.Snapshot().Confirms(picks)
}

// Run works until ctx ends. It may be called once.
func (e *Engine) Run(ctx context.Context) error {
	now := make(chan struct{})
	close(now)
	return e.RunFrom(ctx, now)
}

// RunFrom is Run that only plans until lead is closed, so that a new leader has its rules ready.
func (e *Engine) RunFrom(ctx context.Context, lead <-chan struct{}) error {
	sub, snap := e.cfg.DB.Subscribe()
	defer sub.Close()
	defer e.planner.Close()
	for !snap.Complete() && ctx.Err() == nil {
		snap, _, _ = sub.Next(ctx) // it fails only with ctx
	}
	if ctx.Err() == nil {
		e.follow(ctx, sub, snap, lead)
	}
	if ctx.Err() == nil { // else the plan may be incomplete
		e.lead(ctx, sub)
	}
	return nil
}

// follow plans the whole state, and then its changes until lead is closed.
func (e *Engine) follow(ctx context.Context, sub *state.Subscription, snap state.Snapshot, lead <-chan struct{}) {
	planned, stop := e.followSwitches(ctx)
	defer stop()
	for sw := range snap.Switches() {
		e.announcer.SetUnresponsive(sw.DPID, sw.Silent)
	}
	e.planner.Start(snap)
	e.latest = takenState{snap, e.planner.Taken().Update}
	for leads := false; ; {
		for e.planner.Busy() && ctx.Err() == nil {
			e.distribute(ctx, e.planner.Step())
		}
		e.hasPlan.Store(ctx.Err() == nil)
		if leads || ctx.Err() != nil {
			return
		}
		select {
		case <-lead: // the first readings compute the checksums
		default:
			planned()
		}
		select {
		case <-ctx.Done():
		case <-sub.C():
		case <-lead:
			leads = true
			stop()
		}
		// Also at the end: an older plan would undo the last changes of the former leader.
		e.update(ctx, sub)
	}
}

// lead runs the syncers, and plans in steps between which new changes are taken in.
func (e *Engine) lead(ctx context.Context, sub *state.Subscription) {
	e.holdDowns.Lead(e.latest.db)
	e.recordProgress()
	e.holdDowns.Wake()
	if e.cfg.HeadStart != nil {
		e.syncers.HeadStartEnds = time.Now().Add(e.cfg.HeadStart())
	}
	e.startSyncers(ctx)
	defer unwind.Wait(e.stopSyncers)
	published, _ := e.planner.Published()
	e.announceUplinks(published.Update)
	e.cfg.Logger.Info("leading: rules computed", "objects", e.planner.Len(), "revision", e.planner.Taken().Revision)

	verify := time.NewTimer(switchsync.FirstInterval(e.cfg.FullAuditInterval))
	defer verify.Stop()
	probe := time.NewTimer(announce.ProbeInterval)
	defer probe.Stop()
	atOnce := make(chan time.Time)
	close(atOnce)
	batch := batcher{updates: map[model.Kind]*rate.Limiter{}}
	var batchDue <-chan time.Time
	update := func() {
		began := time.Now()
		batch.taken(e.update(ctx, sub), began)
		batchDue = nil
		e.stepAfterUpdate(ctx, time.Since(began))
	}
	for {
		var step <-chan time.Time
		if e.planner.Busy() {
			e.distribute(ctx, e.planner.Step())
			if len(sub.C()) == 0 {
				step = atOnce
			}
		} else if e.planner.Verifying() {
			step = time.After(verifyPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-sub.C():
			var delay time.Duration
			sub.Peek(func(changes []model.Change) { delay = batch.delay(changes, time.Now()) })
			if delay > 0 {
				batchDue = time.After(delay)
			} else {
				update()
			}
		case <-batchDue:
			update()
		case <-step:
			e.planner.Verify()
		case <-probe.C:
			e.announcer.Probe(e.gateways())
			probe.Reset(pause.Aligned(announce.ProbeInterval))
		case <-verify.C:
			// The state may learn of a session's end before its target does, which is then left over.
			for _, t := range e.selected(0) {
				e.forget(t)
			}
			e.planner.BeginVerification()
			verify.Reset(e.syncers.Budget.Stretch(e.cfg.FullAuditInterval))
		}
	}
}

// stepAfterUpdate gives jobs most of the time under steady changes. An update that concerns many units takes longer than a step.
func (e *Engine) stepAfterUpdate(ctx context.Context, update time.Duration) {
	const (
		share = 4
		limit = 25 * time.Millisecond // the next update may have a failover
	)
	for end := time.Now().Add(min(share*update, limit)); e.planner.Busy() && time.Now().Before(end); {
		e.distribute(ctx, e.planner.Step())
	}
}

// update takes in the changes of the state, and returns them.
func (e *Engine) update(ctx context.Context, sub *state.Subscription) []model.Change {
	snap, changes := sub.Take()
	published := e.planner.Update(snap, changes)
	e.latest = takenState{snap, e.planner.Taken().Update}
	if e.Planned() { // else the leader of that time flushes the zones, and a later flush would end new connections
		e.zones.Follow(e.planner.Taken().Update, snap, changes)
	}
	for _, c := range changes {
		if c.Kind != model.KindSwitch {
			continue
		}
		if old, now := model.OldNew[*model.Switch](c); now != nil && (old != nil && old.Silent) != now.Silent {
			e.announcer.SetUnresponsive(now.DPID, now.Silent)
		}
	}
	e.noteUplinks(snap, changes)
	e.distribute(ctx, published)
	for _, c := range changes {
		e.notify(snap, c)
	}
	return changes
}

// notify tells syncers of a change in their environment.
func (e *Engine) notify(snap state.Snapshot, c model.Change) {
	with := func(d model.DPID, f func(*target)) {
		if t := e.existing(d); t != nil {
			f(t)
		}
	}
	switch o := cmp.Or(c.New, c.Old).(type) {
	case *model.SwitchPort:
		with(o.DPID, (*target).PortsChanged)
	case *model.Switch:
		with(o.DPID, e.forget)
	case *model.HoldDown:
		e.holdDowns.Wake()
		if o.Identifier == model.HoldDownSurvey { // all switches take part
			for _, t := range e.selected(0) {
				t.Wake()
			}
		}
	case *model.NodeStatus:
		if n := snap.Node(o.Hostname); n != nil && o.Operable() { // that ends the hold on deletions
			for _, d := range state.NodeBridges(n) {
				with(d, (*target).Wake)
			}
		}
	}
}

// distribute gives the syncers the result of a step of the planner.
func (e *Engine) distribute(ctx context.Context, p plan.Publication) {
	for _, use := range p.ZoneUses {
		e.zones.Use(use.Switches, use.Zones)
	}
	published, _ := e.planner.Published()
	events := e.zones.TakeEvents(published.Update)
	targets := make([]*target, 0, len(p.Versions))
	connected := 0
	for d := range p.Versions {
		t := e.target(d)
		targets = append(targets, t)
		if t.Connected() {
			connected++
		}
	}
	wave := p.Deletes && connected > 1 && e.Planned() // on one switch, a bundle keeps the order
	for _, t := range targets {
		t.Submit(p.Versions[t.dpid], wave, events[t.dpid]...)
		delete(events, t.dpid)
		if p.Versions[t.dpid].Empty() {
			e.forget(t)
		}
	}
	for d, actions := range events {
		t := e.target(d)
		t.Submit(t.Version(), false, actions...)
	}
	e.announceUplinks(published.Update)
	if wave {
		e.waves.Add(ctx, p.Number, targets)
	}
	if e.Planned() {
		e.recordProgress()
	}
}

func (e *Engine) recordProgress() {
	at, version := e.planner.Published()
	if at.Update >= e.latest.update {
		e.awaited = e.latest
	}
	if at.Update >= e.awaited.update {
		e.progress.Store(&holddown.Plan{DB: e.awaited.db, Version: version})
		e.awaited = e.latest
		e.cfg.Progress.Fire()
	}
}

func (e *Engine) waveEnded(late []*target) {
	result := "answered"
	for _, t := range late {
		result = "timeout"
		e.cfg.Logger.Warn("switch did not respond in time; continuing with the others", "switch", t.dpid)
	}
	e.cfg.Metrics.waves.WithLabelValues(result).Inc()
}
