package plan

import (
	"iter"
	"slices"
	"time"

	"kvnet/model/state"
	"kvnet/southbound/desired"
)

// verifyStep is how long a step of the verification goes on.
const verifyStep = 2 * time.Millisecond

// verification compares the incremental result with a recomputation that uses no remembered fact or dependency.
type verification struct {
	next func() (struct{}, bool)
	stop func()
}

// BeginVerification starts a verification, unless one is under way.
func (p *Planner) BeginVerification() {
	if p.verification == nil {
		next, stop := iter.Pull(p.verify)
		p.verification = &verification{next, stop}
	}
}

// Verifying reports whether Verify has work.
func (p *Planner) Verifying() bool { return p.verification != nil }

// Verify takes a step of the verification, and queues the repair of what differs.
func (p *Planner) Verify() {
	// Unpublished changes would count as differences.
	for end := time.Now().Add(verifyStep); p.Verifying() && !p.Busy() && time.Now().Before(end); {
		if _, more := p.verification.next(); !more {
			p.verification = nil
		}
	}
}

// Close ends a verification.
func (p *Planner) Close() {
	if p.Verifying() {
		p.verification.stop()
	}
}

// verify pauses after each unit. The state may change meanwhile.
func (p *Planner) verify(pause func(struct{}) bool) {
	db := p.snap.SharingRules()
	surplus := p.units.Len() - len(p.scopes)
	for _, h := range p.cfg.Handlers {
		for _, each := range h.Each {
			for range each.Subjects.In(db) {
				surplus--
				if !pause(struct{}{}) {
					return
				}
			}
		}
	}
	if surplus != 0 {
		p.repair("all", p.units.Renew(p.snap.SharingRules()))
		return
	}
	var cached Position
	for _, u := range slices.Collect(p.units.Units()) {
		if cached != p.taken {
			// Without a cache, each port would compute the facts of its whole network again.
			db = p.snap.SharingRules().CacheFacts()
			cached = p.taken
		}
		if !u.Gone() && p.differs(db, u) {
			p.repair(u.Key, []*unit{u})
		}
		if !pause(struct{}{}) {
			return
		}
	}
}

func (p *Planner) differs(db state.View, u *unit) bool {
	if s, ok := u.Part.(*scope); ok {
		return !slices.Equal(s.switches, s.switchesIn(db))
	}
	out, _ := p.collect(u.Data, func(emit desired.Give) { p.units.Recompute(db, u, emit) })
	return out != u.Data && !reuse(out.all(), u.Data.all())
}

func (p *Planner) repair(object string, units []*unit) {
	p.cfg.Differences.Inc()
	p.cfg.Logger.Error("full recompute differs from the incremental one", "object", object)
	p.enqueue(units, routine, origin{infrastructure: true})
}
