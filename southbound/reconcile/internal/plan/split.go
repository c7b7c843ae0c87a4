package plan

import (
	"cmp"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
)

// origin is whose changes a job serves. REST's tenants have the zero value.
type origin struct {
	namespace string
	// infrastructure is what all tenants rest on, such as nodes, provider networks and policies.
	infrastructure bool
}

// share is one origin's part of an update.
type share struct {
	origin
	urgency urgency
	changes []model.Change
	units   []*unit
	// ownUnits counts those that belong to the team, and not to a node or an administrator.
	ownUnits int
}

// keepsForeignUnits reports whether the share's changes are published together with all their effects on teams.
// An administrator's object may be a part of a team's setup. Teams and failovers reach other teams only by chance:
// through equal private addresses, or as neighbours in an external network.
func (s *share) keepsForeignUnits() bool { return s.namespace == "" && s.urgency != failover }

// splitter divides an update into shares.
type splitter struct {
	before, now state.Snapshot
	shares      []*share
	byOrigin    map[origin]*share
}

// split takes in the changes since a state, and returns the units that each origin must compute.
func (p *Planner) split(before state.Snapshot, changes []model.Change) []*share {
	x := splitter{before: before, now: p.snap, byOrigin: map[origin]*share{}}
	for _, c := range changes {
		s := x.shareOf(x.originOf(c))
		s.changes = append(s.changes, c)
	}
	// In a very mixed update, several shares form a group. Each of them then gets the group's units without a team.
	members := make([][]*share, min(len(x.shares), state.MaxChangeGroups))
	groups := make([][]model.Change, len(members))
	for i, s := range x.shares {
		s.urgency = urgencyOf(s.changes)
		group := i % len(groups)
		members[group] = append(members[group], s)
		groups[group] = append(groups[group], s.changes...)
	}
	assigned := map[*unit]bool{}
	for group, units := range p.units.UpdateGroups(p.view(), groups) {
		var common []*unit
		if slices.ContainsFunc(members[group], func(s *share) bool { return !s.keepsForeignUnits() }) {
			common = x.assignToTeams(units, p.kindOf, assigned)
		}
		for _, s := range members[group] {
			if s.keepsForeignUnits() {
				s.units = append(s.units, units...)
			} else {
				s.units = append(s.units, common...)
			}
		}
	}
	return x.shares
}

// assignToTeams adds each unit of a team to that team's share, and returns the others.
func (x *splitter) assignToTeams(units []*unit, kindOf func(*unit) model.Kind, assigned map[*unit]bool) (others []*unit) {
	for _, u := range units {
		if assigned[u] {
			continue
		}
		namespace := x.teamOf(kindOf(u), u.Key)
		if namespace == "" {
			others = append(others, u)
			continue
		}
		assigned[u] = true
		s := x.shareOf(origin{namespace: namespace})
		s.units = append(s.units, u)
		s.ownUnits++
	}
	return others
}

func (x *splitter) shareOf(o origin) *share {
	s := x.byOrigin[o]
	if s == nil {
		s = &share{origin: o}
		x.byOrigin[o] = s
		x.shares = append(x.shares, s)
	}
	return s
}

func (x *splitter) originOf(c model.Change) origin {
	kind := specKind(c.Kind)
	o := x.object(kind, c.Key)
	switch kind {
	case model.KindNetwork:
		if n, ok := o.(*model.Network); ok && !n.Type.IsTunnel() {
			return origin{infrastructure: true}
		}
	case model.KindPort, model.KindRouter, model.KindFloatingIP, model.KindLoadBalancer, model.KindSecurityGroup, model.KindHoldDown:
	default:
		return origin{infrastructure: true}
	}
	return origin{namespace: cmp.Or(x.teamOf(c.Kind, c.Key), model.NamespaceOf(o))}
}

// teamOf returns the namespace to which the rules of an object belong. For a port it is that of its network,
// because the rules of one network's ports depend on each other.
func (x *splitter) teamOf(kind model.Kind, key string) string {
	switch o := x.object(kind, key).(type) {
	case *model.Port:
		return x.teamOf(model.KindNetwork, o.NetworkID)
	case *model.PortStatus:
		return x.teamOf(model.KindNetwork, o.NetworkID)
	default:
		return model.NamespaceOf(x.object(specKind(kind), key))
	}
}

// object also finds one that the update has deleted.
func (x *splitter) object(kind model.Kind, key string) model.Object {
	if o := x.now.Get(kind, key); o != nil {
		return o
	}
	return x.before.Get(kind, key)
}

// specKind returns the kind that a status belongs to, and any other kind as it is.
func specKind(k model.Kind) model.Kind { return model.Kind(strings.TrimSuffix(string(k), "-status")) }
