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
	// ownUnits are those that belong to the team, and not to a node or an administrator.
	ownUnits map[*unit]bool
}

// keepsForeignUnits reports whether the share's changes are published together with all their effects on teams.
// An administrator's object may be a part of a team's setup. Outside shared networks, teams and failovers reach other teams
// only by chance: through equal private addresses, or as neighbours in an external network.
func (s *share) keepsForeignUnits() bool { return s.namespace == "" && s.urgency != failover }

// splitter divides an update into shares.
type splitter struct {
	before, now state.Snapshot
	shares      []*share
	byKey       map[shareKey]*share
}

// shareKey keeps a failover apart from the edits in its update, so that it neither waits for them nor publishes a part of them.
type shareKey struct {
	origin
	isFailover bool
}

// split takes in the changes since a state, and returns the units that each origin must compute.
func (p *Planner) split(before state.Snapshot, changes []model.Change) []*share {
	x := splitter{before: before, now: p.snap, byKey: map[shareKey]*share{}}
	for _, c := range changes {
		u := urgencyOf(c)
		s := x.shareOf(shareKey{x.originOf(c), u == failover})
		s.urgency = max(s.urgency, u)
		s.changes = append(s.changes, c)
	}
	members := groupShares(x.shares)
	groups := make([][]model.Change, len(members))
	for group, shares := range members {
		for _, s := range shares {
			groups[group] = append(groups[group], s.changes...)
		}
	}
	for group, units := range p.units.UpdateGroups(p.snap.SharingRules(), groups) {
		var common []*unit
		if slices.ContainsFunc(members[group], func(s *share) bool { return !s.keepsForeignUnits() }) {
			common = x.assignToTeams(units, p.kindOf, members[group][0].urgency == failover)
		}
		for _, s := range members[group] {
			s.units = append(s.units, p.groupsJoinedOrLeft(s.changes)...)
			switch {
			case s.keepsForeignUnits():
				s.units = append(s.units, units...)
			case s.urgency == failover:
				s.units = append(s.units, common...)
			default:
				s.units = slices.Concat(s.units, common, x.acrossSharedNetworks(s, units, p.kindOf))
			}
		}
	}
	return x.shares
}

// groupShares gives each share a group of its own, unless there are too many. Each member of a group gets the group's units
// without a team, so failovers are grouped only with each other.
func groupShares(shares []*share) [][]*share {
	failovers := slices.DeleteFunc(slices.Clone(shares), func(s *share) bool { return s.urgency != failover })
	others := slices.DeleteFunc(slices.Clone(shares), func(s *share) bool { return s.urgency == failover })
	deal := func(shares []*share, limit int) [][]*share {
		groups := make([][]*share, min(len(shares), limit))
		for i, s := range shares {
			groups[i%limit] = append(groups[i%limit], s)
		}
		return groups
	}
	groups := deal(others, max(state.MaxChangeGroups/2, state.MaxChangeGroups-len(failovers)))
	return append(groups, deal(failovers, state.MaxChangeGroups-len(groups))...)
}

// assignToTeams adds each unit of a team to that team's share, and returns the others.
func (x *splitter) assignToTeams(units []*unit, kindOf func(*unit) model.Kind, byFailover bool) (others []*unit) {
	for _, u := range units {
		team := origin{namespace: x.teamOf(kindOf(u), u.Key)}
		if team.namespace == "" {
			others = append(others, u)
			continue
		}
		teamFailsOver := x.byKey[shareKey{team, true}] != nil
		if s := x.shareOf(shareKey{team, byFailover && teamFailsOver}); !s.ownUnits[u] {
			s.ownUnits[u] = true
			s.units = append(s.units, u)
		}
	}
	return others
}

func (x *splitter) shareOf(key shareKey) *share {
	s := x.byKey[key]
	if s == nil {
		s = &share{origin: key.origin, ownUnits: map[*unit]bool{}}
		x.byKey[key] = s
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
		return x.namespaceOf(kind, key)
	}
}

// namespaceOf returns the namespace that has written an object, or the object to which a status belongs.
func (x *splitter) namespaceOf(kind model.Kind, key string) string {
	return model.NamespaceOf(x.object(specKind(kind), key))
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
