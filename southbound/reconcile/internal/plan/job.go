package plan

import (
	"cmp"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
)

const (
	// A step ends after so many units or rules.
	unitsPerStep = 16
	rulesPerStep = 2000
	// maxJobs bounds the jobs of a namespace. Further changes join one of them.
	maxJobs = 16
)

// task is a unit whose published rules may be outdated. Several jobs may have it; each publishes its latest result.
type task struct {
	unit  *unit
	jobs  []*job // that have it; some may have ended
	stale bool   // it must be computed
	joins bool   // it makes one job of those of different namespaces

	ready          bool // it has a result that is not published
	output         *output
	removed, added []placement  // compared with what is published
	switches       []model.DPID // the result for a scope
	draft          *draft       // that has taken the result
}

// job is the tasks of some changes. They are computed in steps, and published together.
//
// Handlers always read the latest state. So a job that passes another one already follows that one's change:
// a new port may get the rules of an edited network before the older ports do.
type job struct {
	urgency   urgency
	namespace string
	after     Position       // of the last update before its first change
	tasks     map[*task]bool // true: it is in the queue
	queue     []*task
	// credit is how many more computations it may take before later changes stop joining it.
	// Steady changes would otherwise keep it from ending.
	credit int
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

func urgencyOf(changes []model.Change) (u urgency) {
	for _, c := range changes {
		switch old := c.Old.(type) {
		case *model.RouterStatus:
			if now, ok := c.New.(*model.RouterStatus); ok && now.Gateway != old.Gateway {
				return failover
			}
		case *model.PortStatus:
			if now, ok := c.New.(*model.PortStatus); ok && (now.DeviceID != old.DeviceID || len(now.Targets) > 0) {
				u = migration
			}
		}
	}
	return u
}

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
	j := &job{urgency: u, namespace: from.namespace, after: p.taken, tasks: make(map[*task]bool, len(units)), credit: 2 * len(units)}
	overlapping := map[*job]bool{}
	for _, x := range units {
		t := p.invalidate(x)
		t.joins = t.joins || from.infrastructure || p.kindOf(x) != model.KindNode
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
		if o.namespace == from.namespace && o.credit > 0 {
			others++
		}
		if o.credit <= 0 || !overlapping[o] && (o.namespace != from.namespace || others < maxJobs) {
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

// absorb adds the tasks of another job, and returns j.
func (j *job) absorb(o *job) *job {
	if len(o.tasks) > len(j.tasks) {
		j.credit = max(j.credit, o.credit)
	}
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
	if o.after.Update < j.after.Update {
		j.after = o.after
	}
	return j
}

// Step advances the most urgent job. Among equally urgent ones namespaces take turns, and so do the jobs of each.
func (p *Planner) Step() Publication {
	if !p.Busy() {
		return Publication{}
	}
	j := slices.MaxFunc(p.jobs, func(a, b *job) int { return cmp.Compare(a.rank(), b.rank()) })
	for _, o := range p.jobs {
		if o.urgency > j.urgency && o.namespace == j.namespace {
			j = o
		}
	}
	var served []*job
	p.jobs = slices.DeleteFunc(p.jobs, func(o *job) bool {
		if o.namespace == j.namespace && o != j {
			served = append(served, o)
		}
		return o.namespace == j.namespace
	})
	p.jobs = append(append(p.jobs, served...), j)
	return p.advance(j)
}

// advance computes some tasks of a job, and publishes it after the last.
func (p *Planner) advance(j *job) Publication {
	var units, rules int
	for ; len(j.queue) > 0; j.queue = j.queue[1:] {
		if units == unitsPerStep || rules >= rulesPerStep {
			return Publication{}
		}
		t := j.queue[0]
		j.tasks[t] = false
		if t.stale {
			rules += p.compute(t)
			units++
			j.credit--
		}
	}
	if !p.advanceDraft(j) {
		return Publication{}
	}
	p.jobs = slices.DeleteFunc(p.jobs, func(o *job) bool { return o == j })
	j.ended = true
	return p.publish(j.draft)
}

// compute gives a task its result, and returns how many rules its handlers emitted.
func (p *Planner) compute(t *task) (rules int) {
	t.leaveDraft()
	t.stale = false
	t.ready = true
	t.output = nil
	switch s, isScope := t.unit.Part.(*scope); {
	case t.unit.Gone():
	case isScope:
		t.switches = p.switchesOf(s)
	default:
		t.output, rules = p.collect(t.unit.Data, func(emit desired.Give) { p.units.Compute(t.unit, emit) })
	}
	t.removed, t.added = difference(t.unit.Data, t.output)
	return rules
}
