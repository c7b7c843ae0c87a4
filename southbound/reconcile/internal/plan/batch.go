package plan

import (
	"slices"

	"kvnet/internal/dedup"
)

const (
	// maxSmallShare is how many units of its own a small team has: those of about 25 VMs behind three load balancers.
	maxSmallShare = 16 * unitsPerStep
	// smallTeams takes turns like a namespace. No namespace can have this name.
	smallTeams = "small teams"
)

// batchFailovers makes one share of the small failovers of an update, and another of their small effects on other teams.
// A failed gateway has the routers of many teams, and each publication costs a bundle for every switch that it concerns.
func (p *Planner) batchFailovers(shares []*share) []*share {
	isFailover := func(s *share) bool { return s.urgency == failover }
	if !slices.ContainsFunc(shares, isFailover) {
		return shares
	}
	// A batch would join the jobs of these namespaces, which may be long.
	hasFailover := map[string]bool{}
	hasOtherJob := map[string]bool{}
	for _, j := range p.jobs {
		if j.urgency == failover {
			hasFailover[j.namespace] = true
		} else {
			hasOtherJob[j.namespace] = true
		}
	}
	shares = batch(shares, func(s *share) bool { return isFailover(s) && !hasFailover[s.namespace] })
	return batch(shares, func(s *share) bool { return len(s.changes) == 0 && !hasOtherJob[s.namespace] })
}

// batch replaces the selected small shares of teams by one, if there are several.
func batch(shares []*share, selects func(*share) bool) []*share {
	all := &share{namespace: smallTeams}
	var others []*share
	for _, s := range shares {
		if s.namespace == "" || len(s.ownUnits) > maxSmallShare || !selects(s) {
			others = append(others, s)
			continue
		}
		all.urgency = s.urgency
		all.changes = append(all.changes, s.changes...)
		all.units = append(all.units, s.units...)
	}
	if len(shares)-len(others) < 2 {
		return shares
	}
	all.units = dedup.List(all.units)
	return append(others, all)
}
