// Package plan runs the handlers for what has changed in the state, and publishes their rules as immutable versions.
// It knows nothing of connections, or of what is installed.
//
// Its work comes in short steps, which its caller takes one at a time. So a failover or another tenant's change
// can pass a long computation (split.go, job.go, step.go).
package plan

import (
	"cmp"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Config configures a Planner.
type Config struct {
	Handlers []desired.Handler
	Logger   *slog.Logger
	// Computed counts owners, and Differences the objects that fail verification.
	Computed, Differences prometheus.Counter
}

// unit is an object, a part of one, or a scope. Its data is what was last published for it; nil: nothing.
type unit = state.Unit[*output]

// Planner belongs to one goroutine, except for its Catalog.
type Planner struct {
	Catalog Catalog

	cfg     Config
	snap    state.Snapshot
	units   *desired.Follower[*output]
	kinds   []model.Kind // of the units, by their Source
	encoder encoder

	tasks          map[state.Subject]*task
	jobs           []*job // in the order of their turns
	taken          Position
	blocksPerStep  int
	migrationSteps int // in a row, while a routine job has waited

	number   uint64 // of the last publication
	versions map[model.DPID]ruleset.Version
	scopes   map[flow.Scope]*scope
	lastSet  ruleset.SetID

	verification *verification // nil: none is under way
}

// Position is a point in the sequence of updates.
type Position struct {
	Update   uint64
	Revision int64 // of the store
}

func earlier(a, b Position) Position {
	if b.Update < a.Update {
		return b
	}
	return a
}

// New returns a planner. Its work begins with Start, and ends with Close.
func New(c Config) *Planner {
	c.Handlers = combineUnits(c.Handlers)
	var kinds []model.Kind
	for _, h := range c.Handlers {
		for _, e := range h.Each {
			kinds = append(kinds, e.Subjects.Kind())
		}
	}
	return &Planner{
		Catalog: Catalog{
			outputs: map[string][]*output{}, named: map[string]map[*output]struct{}{},
			waiting: map[*output]struct{}{}, switches: map[flow.Scope][]model.DPID{},
		},
		cfg:           c,
		blocksPerStep: defaultBlocksPerStep,
		units:         desired.Follow[*output](c.Handlers...),
		kinds:         kinds,
		versions:      map[model.DPID]ruleset.Version{},
		scopes:        map[flow.Scope]*scope{},
	}
}

// Start queues the computation of a whole state.
func (p *Planner) Start(snap state.Snapshot) {
	p.snap = snap
	p.enqueue(p.units.Renew(p.snap.SharingRules()), routine, origin{infrastructure: true})
	p.taken = Position{Update: 1, Revision: snap.Revision()}
}

// Update takes in the changes that lead to a state, and takes the first step of their most urgent or shortest job.
// Most changes need no other.
func (p *Planner) Update(snap state.Snapshot, changes []model.Change) Publication {
	before := p.snap
	viewBefore := p.snap.SharingRules()
	p.snap = snap
	shares := p.batchFailovers(p.split(before, changes))
	p.freezeOverdue(viewBefore, shares)
	var jobs []*job
	for _, s := range shares {
		if j := p.enqueue(s.units, s.urgency, s.origin); j != nil && len(s.changes) > 0 {
			jobs = append(jobs, j)
		}
	}
	p.taken = Position{Update: p.taken.Update + 1, Revision: snap.Revision()}
	jobs = slices.DeleteFunc(jobs, func(j *job) bool { return j.ended || j.followsFailover || j.waits() })
	if len(jobs) == 0 {
		return Publication{}
	}
	return p.advance(slices.MaxFunc(jobs, func(a, b *job) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(len(b.queue), len(a.queue)))
	}))
}

// Busy reports whether Step has work.
func (p *Planner) Busy() bool { return len(p.jobs) > 0 }

// Taken returns the position of the last update.
func (p *Planner) Taken() Position { return p.taken }

// Published returns the position up to which all updates are published, and the number of the last publication.
func (p *Planner) Published() (Position, uint64) {
	at := p.taken
	for _, j := range p.jobs {
		at = earlier(at, j.after)
	}
	return at, p.number
}

// Len counts the objects, parts and scopes that the planner follows.
func (p *Planner) Len() int { return p.units.Len() }

// kindOf returns the kind of a unit's object. A scope has no object, and the kind of the one that first had rules in it.
func (p *Planner) kindOf(u *unit) model.Kind {
	if s, ok := u.Part.(*scope); ok {
		return s.kind
	}
	return p.kinds[u.Source]
}

// combineUnits runs all functions for a port together, and those for a derived part. They are numerous and read much
// the same, which is then recorded once.
func combineUnits(handlers []desired.Handler) []desired.Handler {
	var all []desired.Each
	for _, h := range handlers {
		for _, e := range h.Each {
			i := slices.IndexFunc(all, func(o desired.Each) bool { return o.Subjects.SameAs(e.Subjects) })
			if kind := e.Subjects.Kind(); i < 0 || kind != model.KindPort && e.Subjects.AreObjects(kind) {
				all = append(all, e)
				continue
			}
			earlier := all[i].Compute
			all[i].Compute = func(db state.View, s state.Subject, give desired.Give) {
				earlier(db, s, give)
				e.Compute(db, s, give)
			}
		}
	}
	return []desired.Handler{{Each: all}}
}
