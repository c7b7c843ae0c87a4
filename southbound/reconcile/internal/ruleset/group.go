package ruleset

import (
	"cmp"
	"slices"

	"kvnet/southbound/flow"
)

type group struct {
	flow.Group
	ports []string // that its buckets name
}

func newGroup(g flow.Group) group {
	var ports []string
	for _, b := range g.Buckets {
		for a := range flow.Deep(b.Actions) {
			if name := flow.PortOf(a).Name; name != "" {
				ports = append(ports, name)
			}
		}
	}
	return group{g, slices.Clone(distinct(ports))}
}

func (b *Block) groups() []group {
	if b.extras == nil {
		return nil
	}
	return b.extras.groups
}

// GroupClaim is a group that an owner wants, with ports by name.
type GroupClaim struct {
	flow.Group
	Owner flow.Owner
	// Missing names a port of the group that the switch lacks.
	Missing string
}

// Group returns the claims for a group id by owner. The first takes precedence.
func (t Target) Group(id uint32) (claims []GroupClaim) {
	for _, e := range t.find(byGroup, []uint32{spread(id)}) {
		g := e.block.groups()[e.offset]
		claim := GroupClaim{Group: g.Group, Owner: e.Owner()}
		claim.Switch, claim.Scope = t.Switch, nil
		if i := slices.IndexFunc(g.ports, func(name string) bool { return t.Ports[name] == 0 }); i >= 0 {
			claim.Missing = g.ports[i]
		}
		claims = append(claims, claim)
	}
	slices.SortFunc(claims, func(a, b GroupClaim) int { return cmp.Compare(a.Owner, b.Owner) })
	return claims
}

// GroupIDs returns the ids of the wanted groups.
func (v Version) GroupIDs() (ids []uint32) {
	for _, s := range v.sets {
		for _, e := range s.indexes[byGroup].flatten() {
			ids = append(ids, spread(e.hash))
		}
	}
	return distinct(ids)
}

func (t Target) missingOfGroup(id uint32) string {
	if claims := t.Group(id); len(claims) > 0 {
		return claims[0].Missing
	}
	return ""
}

// OwnGroup reports whether a group id is one of kvnet's.
func OwnGroup(id uint32) bool { return id >= flow.GroupIDMin && id <= flow.GroupIDMax }
