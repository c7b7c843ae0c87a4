// Package holddown keeps an identifier from its next owner while a switch may have the former owner's rules for it.
//
// The Keeper ends a model.HoldDown when no switch may have such a rule (switches.go). It stores what an unreachable node
// has, for later leaders (absence.go). Where the store may not know the owner, it asks the installed rules (survey.go).
// An address of the node egress also waits until agents have deleted its conntrack entries (egress.go).
package holddown

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"kvnet/internal/dedup"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
	"kvnet/southbound/reconcile/internal/switchsync"
)

const (
	pollInterval = 100 * time.Millisecond
	// grace follows the confirmation. It is for packets in flight, and for the datapath's cached copies of deleted rules.
	grace = 500 * time.Millisecond
	// After slowAfter, a switch is probably down. Its hold-downs are reported, and polled less often.
	slowAfter    = 10 * time.Second
	slowInterval = time.Second
	writeTimeout = 30 * time.Second
	// batchSize lets the hold-downs of an identifier end in one transaction.
	batchSize = 50
)

// Plan says that the versions up to a number cover a state.
type Plan struct {
	DB      state.Snapshot
	Version uint64
}

// Switches is what the leader knows of the rules on switches.
type Switches interface {
	// Plan returns a recent plan, or nil until the engine leads.
	Plan() *Plan
	// Programmed lists the switches that may have rules.
	Programmed() []model.DPID
	// Contents returns nil for a switch that has neither a session nor desired rules.
	Contents(model.DPID) *switchsync.Contents
	// LostAt returns the store's revision when the last session of a switch ended, or 0.
	LostAt(model.DPID) int64
}

// Write stores or deletes hold-downs, and returns the store's revision.
type Write func(context.Context, []*model.HoldDown) (int64, error)

// Keeper works for one leader.
type Keeper struct {
	db       *state.DB
	switches Switches
	add      Write // may be nil
	log      *slog.Logger
	wake     chan struct{}
	ledFrom  int64 // the store's revision when the engine began to lead
	survey   survey
	slow     atomic.Pointer[map[string][]string]

	// These belong to the goroutine of Run.
	waits       map[waitKey]*wait
	footprints  map[model.DPID]footprint
	absentSince map[string]time.Time
}

// New returns a keeper. Without add it only ends hold-downs.
func New(db *state.DB, switches Switches, add Write, log *slog.Logger) *Keeper {
	k := &Keeper{db: db, switches: switches, add: add, log: log, wake: make(chan struct{}, 1), footprints: map[model.DPID]footprint{}}
	k.survey.reset(0)
	k.slow.Store(&map[string][]string{})
	return k
}

// Lead must precede the first plan.
func (k *Keeper) Lead(planned state.Snapshot) {
	k.ledFrom = k.db.Snapshot().Revision()
	k.survey.disputed.Store(len(k.disputes(planned)) > 0)
}

// Wake says that a hold-down has changed.
func (k *Keeper) Wake() { pause.Wake(k.wake) }

// Slow returns the identifiers that have waited for long, with the nodes that have not confirmed. It must not be modified.
func (k *Keeper) Slow() map[string][]string { return *k.slow.Load() }

// waitKey stands for all hold-downs of an identifier. They end together, because they say in their order who may use it.
type waitKey struct {
	identifier string
	modified   int64 // the latest
	life       int64 // the earliest
}

type wait struct {
	waitKey
	ids []netid.ID
	// unknownHolder says that the store cannot tell which nodes have had rules.
	unknownHolder bool
	networkZone   bool
	version       uint64
	pending       []model.DPID // the first is known to be behind; shared, so never modified
	began         time.Time
	confirmed     time.Time
}

func (w *wait) isSurvey() bool { return w.identifier == model.HoldDownSurvey }

// Run works until ctx ends. end must delete hold-downs unless one was written again.
func (k *Keeper) Run(ctx context.Context, end Write) {
	for ctx.Err() == nil {
		busy := false
		if plan := k.switches.Plan(); plan != nil {
			p := k.newPoll(plan)
			due, forAgents := p.confirmed()
			ended := k.write(ctx, end, slices.Concat(due, p.disproved(), p.outdatedAbsences()))
			if k.write(ctx, k.add, forAgents) || ended || k.add != nil && k.write(ctx, k.add, append(p.unproven(), p.newAbsence()...)) {
				continue
			}
			busy = p.busy
		}
		if busy {
			pause.For(ctx, pollInterval)
			continue
		}
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-time.After(pause.Aligned(slowInterval)):
		}
	}
}

// write reports whether it has changed the state.
func (k *Keeper) write(ctx context.Context, write Write, holds []*model.HoldDown) bool {
	if len(holds) == 0 {
		return false
	}
	revision, err := write(ctx, dedup.List(holds))
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		err = k.db.WaitRevision(ctx, revision)
	}
	if err != nil {
		k.log.Debug("cannot write hold-downs; retrying", "error", err)
	}
	return err == nil
}

// confirmed returns some hold-downs that may end, and some to store, because they now wait only for agents.
func (p *poll) confirmed() (due, forAgents []*model.HoldDown) {
	byIdentifier := map[string][]*model.HoldDown{}
	for o := range p.now.Objects(model.KindHoldDown) {
		if h := o.(*model.HoldDown); h.Identifier != model.HoldDownAbsence {
			byIdentifier[h.Identifier] = append(byIdentifier[h.Identifier], h)
		}
	}
	waits := map[waitKey]*wait{}
	slow := map[string][]string{}
	for identifier, holds := range byIdentifier {
		w := p.waitFor(holds)
		if w == nil {
			p.busy = true
			continue
		}
		waits[w.waitKey] = w
		over := p.over(w)
		agents := p.agentsBehind(holds)
		switch {
		case over && len(agents) == 0 && len(due) < batchSize:
			due = append(due, holds...)
			p.survey.release(w)
		case len(w.pending) > 0 && time.Since(w.began) > slowAfter:
			slow[identifier] = p.nodesBehind(w)
		case over && len(agents) > 0 && !rulesAreGone(holds) && len(forAgents) < batchSize:
			forAgents = append(forAgents, withRulesGone(holds)...)
		case len(agents) > 0 && time.Since(w.began) > slowAfter:
			slow[identifier] = agents
		default:
			p.busy = true
		}
	}
	p.waits = waits
	p.report(slow)
	return due, forAgents
}

func (k *Keeper) report(slow map[string][]string) {
	former := *k.slow.Swap(&slow)
	for identifier, nodes := range slow {
		if _, logged := former[identifier]; !logged {
			k.log.Info("an identifier stays reserved until nodes have deleted its old rules and connections, or are deleted", "identifier", identifier, "nodes", nodes)
		}
	}
}

// waitFor returns the wait of an identifier's hold-downs, or nil if the last of them is not planned yet.
func (p *poll) waitFor(holds []*model.HoldDown) *wait {
	key := waitKey{identifier: holds[0].Identifier, life: holds[0].Life}
	for _, h := range holds {
		key.modified = max(key.modified, h.Modified)
		key.life = min(key.life, h.Life)
	}
	if w := p.waits[key]; w != nil || key.modified > p.plan.DB.Revision() {
		return w
	}
	w := &wait{waitKey: key, version: p.plan.Version, pending: p.programmed(), began: time.Now()}
	if rulesAreGone(holds) {
		w.pending = nil
	}
	for _, h := range holds {
		w.ids = append(w.ids, heldBy(h)...)
		w.unknownHolder = w.unknownHolder || h.HolderUnknown()
		w.networkZone = w.networkZone || h.NetworkZone != 0
	}
	return w
}

func (p *poll) over(w *wait) bool {
	if w.isSurvey() && len(w.pending) > 0 {
		w.pending = p.programmed() // the nodes that a backup lacks come later
	}
	for len(w.pending) > 0 && !p.mayHave(w.pending[0], w) {
		w.pending = w.pending[1:]
		w.confirmed = time.Now()
	}
	return len(w.pending) == 0 && time.Since(w.confirmed) >= grace
}

// nodesBehind names all nodes that a wait is for, and leaves only their switches pending.
func (p *poll) nodesBehind(w *wait) (nodes []string) {
	var pending []model.DPID
	for _, d := range w.pending {
		if !p.mayHave(d, w) {
			continue
		}
		pending = append(pending, d)
		if n := p.now.NodeByBridge(d); n != nil {
			nodes = append(nodes, n.Hostname)
		}
	}
	w.pending = pending
	if len(nodes) == 0 && len(pending) > 0 {
		return []string{pending[0].String()}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}
