package trace

import (
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// Bridge is a switch with its rules.
type Bridge struct {
	Node, Name string // bridges of one node share their connections
	DPID       model.DPID
	Rules      []Rule // with ports by name or by number
	Groups     map[uint32]flow.Group
	Ports      []Port
}

// Rule is a rule with its owner.
type Rule struct {
	flow.Rule
	Owner flow.Owner
	// SharedWith are the other owners that want the same rule.
	SharedWith []flow.Owner
}

// Port is a port of a bridge.
type Port struct {
	Name   string
	Number uint32    // 0: not known
	Tag    uint16    // the VLAN of an access port; 0: the port is a trunk
	MAC    model.MAC // of the only machine behind the port; zero: it leads to other switches, or to unknown machines
}

// is reports whether a rule means p by x.
func (p Port) is(x flow.Port) bool {
	if x.Name != "" {
		return x.Name == p.Name
	}
	return x.Number == p.Number
}

// Port returns the port that a rule means by x.
func (b *Bridge) Port(x flow.Port) (Port, bool) {
	if i := slices.IndexFunc(b.Ports, func(p Port) bool { return p.is(x) }); i >= 0 {
		return b.Ports[i], true
	}
	return Port{Name: x.Name, Number: x.Number}, false
}

// First returns the rule of the first table that takes a packet from a port, or nil.
func (b *Bridge) First(in Port, p Packet) *Rule {
	r, _ := b.lookup(0, &cursor{Packet: p.withTTL(), bridge: b, in: in})
	return r
}

// lookup returns the rule of a table that takes a packet, or nil, and another one that may take it
// instead.
func (b *Bridge) lookup(table uint8, c *cursor) (best, tied *Rule) {
	type conjunction struct {
		id       uint32
		priority uint16
	}
	met, whole := map[conjunction]uint64{}, map[uint32]bool{}
	var candidates []*Rule
	for i := range b.Rules {
		r := &b.Rules[i]
		if r.Table != table || !c.matches(&r.Match) {
			continue
		}
		clause := false
		for _, a := range r.Actions {
			if x, ok := a.(flow.Conjunction); ok {
				k := conjunction{x.ID, r.Priority}
				clause, met[k] = true, met[k]|1<<(x.Dimension-1)
				whole[x.ID] = whole[x.ID] || met[k] == 1<<x.Of-1
			}
		}
		if !clause {
			candidates = append(candidates, r)
		}
	}
	candidates = slices.DeleteFunc(candidates, func(r *Rule) bool { return r.Match.ConjID != 0 && !whole[r.Match.ConjID] })
	for _, r := range candidates {
		if best == nil || r.before(best) {
			best = r
		}
	}
	for _, r := range candidates {
		if r.Priority == best.Priority && !r.SameEffect(best.Rule) {
			tied = r
		}
	}
	return best, tied
}

// before reports whether r wins over o. OpenFlow leaves the order of equal priorities open. Here
// their text decides, so that the result doesn't depend on the order of Rules.
func (r *Rule) before(o *Rule) bool {
	return r.Priority > o.Priority || r.Priority == o.Priority && r.String() < o.String()
}
