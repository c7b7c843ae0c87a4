package plan

import (
	"slices"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
)

// groupsJoinedOrLeft returns the units of the security groups that existing ports join or leave.
//
// A port's rules name the version of its groups' rules. While it joins a group, only its new rules do, and while it leaves,
// only its published ones. So an edit of that group might share no unit with the port's job, and pass it or be passed.
func (p *Planner) groupsJoinedOrLeft(changes []model.Change) (units []*unit) {
	for _, c := range changes {
		old, _ := c.Old.(*model.Port)
		now, _ := c.New.(*model.Port)
		if old == nil || now == nil {
			continue
		}
		for _, id := range slices.Concat(state.Changed(old.SecurityGroups, now.SecurityGroups)) {
			units = append(units, p.units.UnitsOf(model.KindSecurityGroup, id)...)
		}
	}
	return dedup.List(units)
}

// acrossSharedNetworks returns those units of other teams that a team's share must publish with its own.
//
// A port in a shared network belongs to that network's team, but its groups and load balancers to its own namespace.
func (x *splitter) acrossSharedNetworks(s *share, units []*unit, kindOf func(*unit) model.Kind) (related []*unit) {
	writers := map[string]bool{}
	for _, c := range s.changes {
		writers[x.namespaceOf(c.Kind, c.Key)] = true
	}
	for _, u := range units {
		team := x.teamOf(kindOf(u), u.Key)
		if team != "" && team != s.namespace && writers[x.namespaceOf(kindOf(u), u.Key)] {
			related = append(related, u)
		}
	}
	return related
}
