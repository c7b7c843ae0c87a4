package plan

import (
	"slices"

	"kvnet/model"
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

// postponeDepartures keeps switches in the spanning scopes of a computed job while another failover is pending, and leaves
// their removal to that one. Its router may still forward on a gateway that has none in the latest state.
func (p *Planner) postponeDepartures(j *job) {
	i := slices.IndexFunc(p.jobs, func(o *job) bool { return o != j && o.urgency == failover })
	if i < 0 {
		return
	}
	pending := p.jobs[i]
	for t := range j.tasks {
		s, isScope := t.unit.Part.(*scope)
		if !isScope || !s.isSpanning() || !t.ready {
			continue
		}
		if _, leaving := partition(s.switches, t.switches); len(leaving) > 0 {
			t.switches = slices.Concat(t.switches, leaving)
			slices.Sort(t.switches)
			pending.add(p.invalidate(t.unit), true)
			pending.draft = nil
			pending.after = earlier(pending.after, j.after)
		}
	}
}
