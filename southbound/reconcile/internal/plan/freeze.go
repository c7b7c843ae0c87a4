package plan

import (
	"slices"

	"kvnet/model/state"
)

// frozenState is what a frozen job computes from. Later changes wait in other jobs if they share a unit with it.
//
// Only reads of the latest state can be recorded. So the units that a frozen job computes stay stale, and a later job has them again.
type frozenState struct {
	db       state.View
	position Position
	deleted  map[*task]bool // their objects do not exist in db
}

// minCredit is how many computations even a small job may take before it freezes, because a frozen job computes its facts anew.
const minCredit = 8 * unitsPerStep

// freezeOverdue keeps steady changes from starving a job. It runs before the shares of an update are queued,
// and db is the state before that update.
func (p *Planner) freezeOverdue(db state.View, shares []*share) {
	changed := map[*job]int{}
	for _, s := range shares {
		for _, u := range s.units {
			if t := p.tasks[u.Subject]; t != nil && s.urgency != failover {
				for _, j := range t.jobs {
					changed[j]++
				}
			}
		}
	}
	for _, j := range slices.Clone(p.jobs) {
		// A job that has waited for a frozen one does not start over, so no change waits for more than two passes.
		wouldStartOver := len(j.waitsFor) > 0 && j.computed > 0 && 2*changed[j] >= len(j.tasks)
		if changed[j] > 0 && j.mayFreeze() && (!j.hasCredit() || wouldStartOver) {
			p.freeze(j, db)
		}
	}
}

func (j *job) hasCredit() bool { return j.computed <= max(j.size, minCredit) }

// mayFreeze is false for a failover, because the next one must not wait for it.
func (j *job) mayFreeze() bool {
	return !j.ended && j.frozen == nil && j.urgency != failover && !j.waits()
}

// waits reports whether a frozen job must be published first.
func (j *job) waits() bool {
	return slices.ContainsFunc(j.waitsFor, func(o *job) bool { return !o.ended })
}

func (p *Planner) freeze(j *job, db state.View) {
	// The rules of a node follow the changes of all jobs that have it, so those must end in the same state.
	for others := j.sharers(); len(others) > 0; others = j.sharers() {
		for _, o := range p.jobs {
			if others[o] {
				j.absorb(o)
			}
		}
	}
	p.jobs = slices.DeleteFunc(p.jobs, func(o *job) bool { return o.ended })
	if j.waits() {
		return
	}
	j.frozen = &frozenState{db: db.CacheFacts(), position: p.taken, deleted: map[*task]bool{}}
	j.queue = nil
	for t := range j.tasks {
		if i := slices.IndexFunc(t.jobs, func(o *job) bool { return !o.ended && o.urgency == failover }); i >= 0 {
			j.leaveToFailover(t, t.jobs[i])
			continue
		}
		t.frozenBy = j
		if t.stale {
			j.queue = append(j.queue, t)
			j.frozen.deleted[t] = t.deleted
			j.draft = nil
		}
	}
}

// sharers returns the open jobs that have a task of j, and may join it.
func (j *job) sharers() map[*job]bool {
	others := map[*job]bool{}
	for t := range j.tasks {
		for _, o := range t.jobs {
			if o != j && !o.ended && o.frozen == nil && j.mayJoin(o) {
				others[o] = true
			}
		}
	}
	return others
}

// leaveToFailover gives up a task of a frozen job, whose result would undo a failover.
func (j *job) leaveToFailover(t *task, to *job) {
	if t.stale { // the failover may have computed it before an edit
		to.add(t, true)
		to.draft = nil
	}
	j.remove(t)
	j.followsFailover = true
	j.draft = nil
	t.frozenBy = nil
}

// waitFor makes a new job wait for a frozen one, which gets its urgency.
func (j *job) waitFor(frozen *job) {
	if !slices.Contains(j.waitsFor, frozen) {
		j.waitsFor = append(j.waitsFor, frozen)
	}
	frozen.urgency = max(frozen.urgency, j.urgency)
}

// thaw queues the stale units of a frozen job that has been published, and the scopes that it has created.
func (p *Planner) thaw(j *job) {
	units := j.draft.newScopes
	for t := range j.tasks {
		t.frozenBy = nil
		if t.stale {
			units = append(units, t.unit)
		}
	}
	if next := p.enqueue(units, routine, origin{namespace: j.namespace}); next != nil {
		next.after = earlier(next.after, j.frozen.position)
	}
	*j = job{ended: true} // the jobs that have waited for it must not keep its state in memory
}
