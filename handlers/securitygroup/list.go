package securitygroup

import (
	"cmp"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// list is an access list with its number, by which the switches know it.
type list struct {
	model.AccessList
	ID uint32
}

// Dimensions of a list's conjunction.
const (
	endOfVM   = 1 + iota // the VM that has the group
	services             // protocol and ports
	endRemote            // the other end; absent if that may be anybody
)

// dimensions is how many there are.
func (l list) dimensions() uint8 {
	if l.Group == "" && !l.Prefix.IsValid() {
		return services
	}
	return endRemote
}

// known is the state of all packets of which the connection is known.
var known = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTInv}

// remote matches connections with that address at the other end.
func (l list) remote(a netip.Prefix) flow.Match {
	m := flow.Match{EthType: flow.EthTypeIPv4, CTState: known}
	if l.Egress {
		m.IPDst = a
	} else {
		m.IPSrc = a
	}
	m.Connection = true
	return m
}

// listsOf are the lists of a security group. One without a number is left out: three other
// lists would have to want all that it may have.
var listsOf = state.NewFact(func(db state.View, group string) (out []list) {
	g := db.SecurityGroup(group)
	if g == nil {
		return nil
	}
	for _, l := range g.Lists() {
		for _, n := range g.NumbersOf(l) {
			if !taken(db, n, group, l) {
				out = append(out, list{l, n})
				break
			}
		}
	}
	return out
})

// taken reports whether another list may have the number and comes first.
func taken(db state.View, n uint32, group string, l model.AccessList) bool {
	for g := range db.SecurityGroupsByNumber(n) {
		for _, other := range g.Lists() {
			if (g.ID < group || g.ID == group && other.String() < l.String()) && slices.Contains(g.NumbersOf(other), n) {
				return true
			}
		}
	}
	return false
}

// remotes are the groups with rules about the ports of a group.
var remotes = state.NewFact(func(db state.View, group string) (out []string) {
	for g := range db.SecurityGroupsByRemote(group) {
		out = append(out, g.ID)
	}
	return out
})

// use is a network on a bridge in which a port has a group.
type use struct {
	bridge  model.DPID
	network string
	zone    uint16
	unbound bool // floods reach such a port together with others
}

// usesOf are all uses of a group, by bridge.
var usesOf = state.NewFact(func(db state.View, group string) (out []use) {
	unbound := map[use]bool{}
	for p := range db.PortsByGroup(group) {
		attachments, _ := handlers.AttachmentsOf(db, p)
		for _, a := range attachments {
			u := use{bridge: a.DPID, network: p.NetworkID, zone: handlers.ZoneOf(db, p.NetworkID)}
			unbound[u] = unbound[u] || floodedAsUnbound(a)
		}
	}
	for u, is := range unbound {
		if u.unbound = is; u.zone != 0 {
			out = append(out, u)
		}
	}
	slices.SortFunc(out, func(a, b use) int { return cmp.Or(cmp.Compare(a.bridge, b.bridge), cmp.Compare(a.network, b.network)) })
	return out
})

// group computes what a group allows, on each bridge where a VM has it.
func group(db state.View, g *model.SecurityGroup, give handlers.Give) {
	p, on := policyOf(db)
	if !on {
		return
	}
	var parts clauses
	var accept []flow.Rule
	lists := listsOf.Of(db, g.ID)
	for _, l := range lists {
		for i := range g.Rules {
			if of, why := g.Rules[i].List(); why == "" && of == l.AccessList {
				parts.add(l, services, service(&g.Rules[i], p.mode)...)
			}
		}
		if l.Prefix.IsValid() {
			parts.add(l, endRemote, l.remote(l.Prefix))
		}
		accept = append(accept, flow.Rule{
			Table: flow.TableGroupRules, Priority: flow.PrioritySpecific, Match: flow.Match{ConjID: l.ID}, Goto: flow.TableGroupAllowed,
		})
	}
	var set flow.Set
	uses := usesOf.Of(db, g.ID)
	for i, u := range uses {
		if i == 0 || uses[i-1].bridge != u.bridge {
			set.Rules = append(append(set.Rules, handlers.On(u.bridge, accept...)...), handlers.On(u.bridge, parts.rules...)...)
		}
		var floods clauses
		for _, l := range lists {
			if u.unbound && !l.Egress {
				floods.add(l, endOfVM, unboundPorts(u.zone, flow.Match{EthType: flow.EthTypeIPv4, CTState: original}))
			}
		}
		set.Rules = append(set.Rules, handlers.On(u.bridge, floods.rules...)...)
	}
	give(handlers.OwnerOf(name, "group", g.ID), set, nil)
}

// clauses are parts of conjunctions. Those with the same match are one rule.
type clauses struct {
	rules []flow.Rule
	index map[flow.Match]int
}

func (c *clauses) add(l list, dimension uint8, matches ...flow.Match) {
	if c.index == nil {
		c.index = map[flow.Match]int{}
	}
	part := flow.Conjunction{ID: l.ID, Dimension: dimension, Of: l.dimensions()}
	for _, m := range matches {
		i, ok := c.index[m]
		if !ok {
			i = len(c.rules)
			c.index[m] = i
			c.rules = append(c.rules, flow.Rule{Table: flow.TableGroupRules, Priority: flow.PrioritySpecific, Match: m})
		}
		if r := &c.rules[i]; !slices.Contains(r.Actions, flow.Action(part)) {
			r.Actions = append(r.Actions, part)
		}
	}
}
