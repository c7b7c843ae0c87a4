package plan

import (
	"cmp"
	"slices"

	"kvnet/model/state"
	"kvnet/southbound/desired"
)

// Step advances the most urgent job. Among equally urgent ones namespaces take turns, and so do the jobs of each.
func (p *Planner) Step() Publication {
	if !p.Busy() {
		return Publication{}
	}
	j := p.nextJob()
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

func (p *Planner) nextJob() *job {
	jobs := slices.DeleteFunc(slices.Clone(p.jobs), (*job).waits)
	j := slices.MaxFunc(jobs, func(a, b *job) int { return cmp.Compare(a.rank(), b.rank()) })
	for _, o := range jobs {
		if o.urgency > j.urgency && o.namespace == j.namespace {
			j = o
		}
	}
	if slices.ContainsFunc(jobs, func(o *job) bool { return o.urgency == failover }) {
		return j
	}
	// Steady migrations must not starve an edit, which may be a quarantine.
	passedOver := slices.DeleteFunc(jobs, func(o *job) bool { return o.rank() == failover })
	if j.urgency == routine || len(passedOver) == 0 {
		p.migrationSteps = 0
		return j
	}
	if p.migrationSteps < maxMigrationSteps {
		p.migrationSteps++
		return j
	}
	p.migrationSteps = 0
	return slices.MinFunc(passedOver, func(a, b *job) int { return cmp.Compare(a.after.Update, b.after.Update) })
}

// advance computes some tasks of a job, and publishes it after the last.
func (p *Planner) advance(j *job) Publication {
	var units, rules int
	for ; len(j.queue) > 0; j.queue = j.queue[1:] {
		if units == unitsPerStep || rules >= rulesPerStep {
			return Publication{}
		}
		t := j.queue[0]
		if _, has := j.tasks[t]; !has { // a failover has taken it
			continue
		}
		j.tasks[t] = false
		if t.stale {
			rules += p.compute(t, j.frozen)
			units++
			j.computed++
		}
	}
	if !p.advanceDraft(j) {
		return Publication{}
	}
	p.jobs = slices.DeleteFunc(p.jobs, func(o *job) bool { return o == j })
	j.ended = true
	published := p.publish(j.draft, j.frozen)
	if j.frozen != nil {
		p.thaw(j)
	}
	return published
}

// compute gives a task its result, and returns how many rules its handlers emitted. Without a frozen state it reads the latest.
func (p *Planner) compute(t *task, frozen *frozenState) (rules int) {
	t.leaveDraft()
	t.stale = frozen != nil
	t.ready = true
	t.output = nil
	deleted := t.unit.Gone()
	if frozen != nil {
		deleted = frozen.deleted[t]
	}
	switch s, isScope := t.unit.Part.(*scope); {
	case deleted:
	case isScope:
		t.switches = p.switchesOf(s, frozen)
	default:
		p.read(t.unit, frozen, func(db state.View) {
			t.output, rules = p.collect(t.unit.Data, func(emit desired.Give) { p.units.Recompute(db, t.unit, emit) })
		})
	}
	t.removed, t.added = difference(t.unit.Data, t.output)
	return rules
}

// read calls f with a frozen state, or else with the latest one, which records the unit's reads.
func (p *Planner) read(u *unit, frozen *frozenState, f func(state.View)) {
	if frozen != nil {
		f(frozen.db)
	} else {
		p.units.Run(u, f)
	}
}
