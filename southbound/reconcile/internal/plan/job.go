package plan

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

const (
	// A step ends after so many units or rules.
	unitsPerStep = 16
	rulesPerStep = 2000
	// maxJobs bounds the jobs of a namespace. Further changes join one of them.
	maxJobs = 16
	// maxMigrationSteps is how many steps in a row migrations may take from routine jobs.
	maxMigrationSteps = 7
)

// task is a unit whose published rules may be outdated. Several jobs may have it; each publishes its latest result.
type task struct {
	unit  *unit
	jobs  []*job // that have it; some may have ended
	stale bool   // it must be computed
	joins bool   // it makes one job of those of different namespaces

	deleted  bool // its unit was gone when it was last invalidated
	frozenBy *job // no other job may compute it; nil: any may

	ready          bool // it has a result that is not published
	output         *output
	removed, added []placement  // compared with what is published
	switches       []model.DPID // the result for a scope
	draft          *draft       // that has taken the result
}

// job is the tasks of some changes. They are computed in steps, and published together.
//
// A change joins the jobs with which it shares a unit, so all results of a job are from one state.
// That is the latest one, unless the job is frozen (freeze.go). So a job that passes another one already follows that one's change:
// a new port may get the rules of an edited network before the older ports do.
type job struct {
	urgency   urgency
	namespace string
	after     Position       // of the last update before its first change
	tasks     map[*task]bool // true: it is in the queue
	queue     []*task
	size      int // the tasks of its largest change
	computed  int // its computations, repeated ones too

	frozen   *frozenState // nil: it follows the latest state
	waitsFor []*job       // frozen jobs; some may have ended
	// followsFailover says that it would publish a part of a failover if it went first.
	followsFailover bool
	ended           bool // it is published, or part of another job

	draft  *draft // nil until its tasks are computed
	drafts int    // how many it has begun
}

type urgency uint8

const (
	routine urgency = iota
	migration
	failover
)

func urgencyOf(c model.Change) urgency {
	switch old := c.Old.(type) {
	case *model.RouterStatus:
		if now, ok := c.New.(*model.RouterStatus); ok && now.Gateway != old.Gateway {
			return failover
		}
	case *model.PortStatus:
		if now, ok := c.New.(*model.PortStatus); ok && (now.DeviceID != old.DeviceID || len(now.Targets) > 0) {
			return migration
		}
	}
	return routine
}

// IsUrgent reports whether a change is part of a failover or a migration.
func IsUrgent(c model.Change) bool { return urgencyOf(c) != routine }

// rank says whose turn it is among namespaces. A migration does not wait for another namespace's failover.
func (j *job) rank() urgency {
	if j.urgency == migration && !j.followsFailover {
		return failover
	}
	return j.urgency
}

// mayJoin keeps a failover from waiting for anything but other failovers.
func (j *job) mayJoin(o *job) bool { return (j.urgency == failover) == (o.urgency == failover) }

// enqueue returns the job that will compute some units. Jobs that share a unit become one if they may.
// But all namespaces share the nodes, so there the result decides (nodes.go).
func (p *Planner) enqueue(units []*unit, u urgency, from origin) *job {
	if len(units) == 0 {
		return nil
	}
	if u == failover {
		units = slices.Concat(units, p.unpublishedSpanningScopes())
	}
	j := &job{urgency: u, namespace: from.namespace, after: p.taken, tasks: make(map[*task]bool, len(units)), size: len(units)}
	overlapping := map[*job]bool{}
	for _, x := range units {
		t := p.invalidate(x)
		t.joins = t.joins || from.infrastructure || !p.spansNamespaces(x)
		switch {
		case t.frozenBy == nil:
		case u == failover:
			t.frozenBy.leaveToFailover(t, j)
		default:
			j.waitFor(t.frozenBy)
		}
		for _, o := range t.jobs {
			if t.joins || o.namespace == from.namespace {
				overlapping[o] = true
			}
		}
		j.add(t, true)
	}
	others := 0 // of the namespace
	p.jobs = slices.DeleteFunc(p.jobs, func(o *job) bool {
		if !j.mayJoin(o) {
			j.followsFailover = j.followsFailover || overlapping[o] && u != failover
			o.followsFailover = o.followsFailover || overlapping[o] && u == failover
			return false
		}
		if o.frozen != nil {
			return false
		}
		isOneTooMany := false
		if o.namespace == from.namespace && o.hasCredit() {
			others++
			isOneTooMany = others >= maxJobs
		}
		if !overlapping[o] && !isOneTooMany {
			return false
		}
		j = o.absorb(j)
		return true
	})
	p.jobs = append(p.jobs, j)
	return j
}

// invalidate marks a unit to be computed.
func (p *Planner) invalidate(u *unit) *task {
	u.Postpone()
	t := p.tasks[u.Subject]
	if t == nil {
		t = &task{unit: u}
		if p.tasks == nil {
			p.tasks = map[state.Subject]*task{}
		}
		p.tasks[u.Subject] = t
	}
	if t.unit != u && !u.Gone() { // the successor of a deleted object replaces its rules
		u.Data = t.unit.Data
		t.unit = u
	}
	t.stale = true
	t.deleted = t.unit.Gone()
	return t
}

func (j *job) add(t *task, queued bool) {
	if _, has := j.tasks[t]; !has {
		t.jobs = append(slices.DeleteFunc(t.jobs, func(o *job) bool { return o.ended }), j)
	}
	if queued && !j.tasks[t] {
		j.queue = append(j.queue, t)
	}
	j.tasks[t] = j.tasks[t] || queued
}

func (j *job) remove(t *task) {
	delete(j.tasks, t)
	t.jobs = slices.DeleteFunc(t.jobs, func(o *job) bool { return o == j })
}

// absorb adds the tasks of another job, and returns j.
func (j *job) absorb(o *job) *job {
	j.size = max(j.size, o.size)
	j.computed = max(j.computed, o.computed)
	o.ended = true
	j.followsFailover = j.followsFailover || o.followsFailover
	j.draft = nil
	for _, t := range o.queue {
		j.add(t, true)
	}
	for t := range o.tasks {
		j.add(t, false)
	}
	j.urgency = max(j.urgency, o.urgency)
	j.after = earlier(j.after, o.after)
	for _, frozen := range slices.Concat(j.waitsFor, o.waitsFor) {
		j.waitFor(frozen)
	}
	return j
}
