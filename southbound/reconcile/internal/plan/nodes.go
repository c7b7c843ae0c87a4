package plan

import (
	"slices"

	"kvnet/southbound/reconcile/internal/ruleset"
)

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
