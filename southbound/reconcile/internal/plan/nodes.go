package plan

import (
	"slices"

	"kvnet/model"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// spanningScope is a flow.Scope whose switches may follow the objects of all namespaces.
type spanningScope interface{ SpansNamespaces() bool }

// spansNamespaces reports whether a unit is common to all namespaces, so that it must not merge their jobs.
// The first job to end publishes the switches of such a scope.
func (p *Planner) spansNamespaces(u *unit) bool {
	s, isScope := u.Part.(*scope)
	return isScope && s.isSpanning() || p.kindOf(u) == model.KindNode
}

func (s *scope) isSpanning() bool {
	name, ok := s.name.(spanningScope)
	return ok && name.SpansNamespaces()
}

// unpublishedSpanningScopes returns those that the jobs of teams have yet to publish. A failover takes them along,
// because its gateway may have joined one through a job that it passes.
func (p *Planner) unpublishedSpanningScopes() (units []*unit) {
	if !p.Busy() {
		return nil
	}
	for _, s := range p.scopes {
		if !s.isSpanning() {
			continue
		}
		if t := p.tasks[s.unit.Subject]; t != nil && !t.joins {
			units = append(units, s.unit)
		}
	}
	return units
}

// coordinate keeps a computed job from withdrawing rules of a node that the published rules of another namespace still need.
// The node's result follows the changes of all jobs that have it, so only additions are safe to publish early.
// It reports whether the job has absorbed another one.
func (p *Planner) coordinate(j *job) (absorbed bool) {
	for t := range j.tasks {
		if t.joins || !t.ready {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(t.jobs), func(o *job) bool { return o.ended || o.namespace == j.namespace })
		if len(others) == 0 || includes(t.added, t.removed) {
			continue
		}
		// A job that is no newer keeps the published position from passing the removal.
		if i := slices.IndexFunc(others, func(o *job) bool { return o.after.Update <= j.after.Update }); i >= 0 && includes(t.removed, t.added) {
			j.leave(t, others[i])
			continue
		}
		if i := slices.IndexFunc(others, j.mayJoin); i >= 0 {
			j.absorb(others[i])
			p.jobs = slices.DeleteFunc(p.jobs, func(o *job) bool { return o.ended })
			return true
		}
	}
	return false
}

// leave gives up a computed task, which another job has too.
func (j *job) leave(t *task, to *job) {
	j.remove(t)
	if t.draft != to.draft {
		to.draft = nil
	}
}

// includes reports whether some placements have all rules of others.
func includes(all, some []placement) bool {
	type slot struct {
		destination
		key string
	}
	rules := map[slot][]ruleset.Rule{}
	for _, x := range all {
		for r := range x.block.Rules() {
			s := slot{x.destination, r.Key()}
			rules[s] = append(rules[s], r)
		}
	}
	for _, x := range some {
		for r := range x.block.Rules() {
			if !slices.ContainsFunc(rules[slot{x.destination, r.Key()}], r.Equal) {
				return false
			}
		}
	}
	return true
}
