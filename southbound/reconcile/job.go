package reconcile

import (
	"context"
	"maps"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

const (
	unitsPerTurn = 16
	maxJobs      = 16
	maxPrepared  = 200_000 // rules that all jobs may keep; a job that exceeds it runs to its end
)

// job is some changes with the units that they concern. Jobs run their handlers in turns, and claim all results in
// their last turn. So a short or urgent change passes a long one, and no switch gets half of either.
// Jobs that share a unit become one.
type job struct {
	changes  []model.Change
	units    []*unit
	subjects map[state.Subject]*unit // the last of units for each; a deleted object and its successor have the same owners
	prepared map[*unit]computed
	next     int // units before it are prepared
	rules    int // that were prepared
	credit   int // how many more units it may prepare; without it, steady changes could keep it from ending
	urgent   bool
}

// newJob makes the job of some changes, and merges those into it that it cannot pass.
func (e *Engine) newJob(changes []model.Change) *job {
	units := e.units.Update(e.view(), changes)
	j := &job{subjects: map[state.Subject]*unit{}, prepared: map[*unit]computed{}, urgent: slices.ContainsFunc(changes, isUrgent)}
	// A segment, router MAC or zone must lose all its rules before another tenant gets it.
	releases := slices.ContainsFunc(changes, func(c model.Change) bool { return c.Old != nil && changesIdentity(c) })
	e.jobs = slices.DeleteFunc(e.jobs, func(o *job) bool {
		if !releases && !slices.ContainsFunc(units, func(u *unit) bool { return o.subjects[u.Subject] != nil }) {
			return false
		}
		j.add(o.changes, o.units)
		maps.Copy(j.prepared, o.prepared)
		j.rules, j.credit, j.urgent = j.rules+o.rules, j.credit+o.credit, j.urgent || o.urgent
		return true
	})
	if len(j.units) == 0 {
		j.credit = 2 * len(units)
	}
	if !e.leads || len(e.jobs) >= maxJobs || slices.ContainsFunc(changes, changesIdentity) {
		j.credit = 0
	}
	j.add(changes, units)
	return j
}

func (j *job) add(changes []model.Change, units []*unit) {
	j.changes = append(j.changes, changes...)
	for _, u := range units {
		if j.subjects[u.Subject] != u {
			j.subjects[u.Subject], j.units = u, append(j.units, u)
		}
		delete(j.prepared, u)
		u.Postpone()
	}
}

// isUrgent reports whether a change moves a router or a VM.
func isUrgent(c model.Change) bool {
	switch old := c.Old.(type) {
	case *model.RouterStatus:
		now, ok := c.New.(*model.RouterStatus)
		return ok && now.Gateway != old.Gateway
	case *model.PortStatus:
		now, ok := c.New.(*model.PortStatus)
		return ok && (now.DeviceID != old.DeviceID || len(now.Targets) > 0)
	}
	return false
}

// identity is what separates the packets of a network or router from those of other tenants.
type identity struct {
	created int64
	kind    model.NetworkType
	segment string
	mac     model.MAC
	zone    uint16
}

func identityOf(o model.Object) identity {
	switch o := o.(type) {
	case *model.Network:
		return identity{created: o.Created, kind: o.Type, segment: o.SegmentID}
	case *model.Router:
		return identity{created: o.Created, mac: o.MAC}
	case *model.NetworkStatus:
		return identity{created: o.Life, zone: o.Zone}
	case *model.RouterStatus:
		return identity{created: o.Life, zone: o.Zone}
	}
	return identity{}
}

func changesIdentity(c model.Change) bool { return identityOf(c.Old) != identityOf(c.New) }

// nextTurn advances the first urgent job, or else the first one.
func (e *Engine) nextTurn(ctx context.Context) {
	if len(e.jobs) == 0 {
		return
	}
	i := max(0, slices.IndexFunc(e.jobs, func(j *job) bool { return j.urgent }))
	j, b := e.jobs[i], newBatch()
	e.jobs = slices.Delete(e.jobs, i, i+1)
	e.advance(j, b)
	e.send(ctx, b)
}

// advance gives a job one turn, and queues it unless that was its last.
func (e *Engine) advance(j *job, b *batch) {
	rules := j.rules
	for _, o := range e.jobs {
		rules += o.rules
	}
	if len(j.units)-len(j.prepared) <= unitsPerTurn || j.next == len(j.units) || j.credit <= 0 || rules > maxPrepared {
		e.finish(j, b)
		return
	}
	for end := j.credit - unitsPerTurn; j.credit > end && j.next < len(j.units); j.next++ {
		u := j.units[j.next]
		_, done := j.prepared[u]
		_, isSet := u.Part.(*ruleSet)
		if !done && !isSet && !u.Gone() {
			e.prepare(j, u)
		}
	}
	e.jobs = append(e.jobs, j)
}

// prepare runs the handlers of a unit, and keeps what differs from its claims.
func (e *Engine) prepare(j *job, u *unit) {
	var c computed
	e.units.Compute(u, func(o flow.Owner, set flow.Set, waiting []desired.Waiting) {
		x := u.Data
		for x != nil && x.owner != o {
			x = x.next
		}
		if x != nil && len(set.Groups)+len(set.Problems)+len(waiting) == 0 && x.holds(set.Rules) {
			e.metrics.recomputed.Inc()
			c.unchanged = append(c.unchanged, o)
			return
		}
		c.outputs = append(c.outputs, output{o, set, waiting})
		j.rules += cap(set.Rules)
	})
	j.prepared[u] = c
	j.credit--
}

// finish computes the rest of a job, and claims all its rules.
func (e *Engine) finish(j *job, b *batch) {
	if e.leads { // else the leader of that time flushes them, and a later flush would end new connections
		e.followZones(j.changes, b)
	}
	for _, u := range j.units {
		if c, ok := j.prepared[u]; ok {
			e.claim(u, b, c.replay, c.unchanged...)
			delete(j.prepared, u)
		} else {
			e.compute(u, b)
		}
	}
	for _, c := range j.changes {
		// A node that has become complete ends the hold on its switches.
		if now, ok := c.New.(*model.NodeStatus); ok && now.Operable() {
			e.wakeNode(now.Hostname)
		}
	}
}
