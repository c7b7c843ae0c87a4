package routing

import (
	"math/bits"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// conjunctions match the same packets as pairs, with one rule for each source and each destination.
//
// Two networks differ if their indexes differ in some bit. So for each bit and value, one conjunction joins the sources whose index
// has that value with the destinations whose index has not. It exists twice, because Delivery.Learns of the destination changes
// the actions. Every rule matches the router's MAC, so all routers can use the same ids.
func conjunctions(db state.View, site handlers.Site, table handlers.RoutingTable) (rules []flow.Rule) {
	const source, destination = 1, 2
	clauses := map[flow.Match]int{} // indexes into rules
	join := func(m flow.Match, dimension uint8, id uint32) {
		i, ok := clauses[m]
		if !ok {
			i, clauses[m] = len(rules), len(rules)
			rules = append(rules, flow.Rule{Switch: site.Integration, Table: flow.TableGwEntry, Priority: flow.PriorityInternalRouting, Match: m})
		}
		if a := flow.Action(flow.Conjunction{ID: id, Dimension: dimension, Of: 2}); !slices.Contains(rules[i].Actions, a) {
			rules[i].Actions = append(rules[i].Actions, a)
		}
	}
	width := bits.Len(uint(len(table.Internal) - 1))
	used := map[uint32]bool{}
	for i, to := range table.Internal {
		d, _ := site.DeliveryIn(db, to.ID)
		for bit := range width {
			id := conjunctionID(^i, bit, d.Learns())
			used[id] = true
			join(flow.Match{EthType: flow.EthTypeIPv4, EthDst: site.MAC, IPDst: to.Prefix}, destination, id)
		}
	}
	for i, from := range table.Internal {
		sources := table.Behind(from)
		for bit := range width {
			for _, learns := range []bool{false, true} {
				id := conjunctionID(i, bit, learns)
				if !used[id] {
					continue
				}
				for _, prefix := range sources {
					join(between(site, from.Tag, prefix, netip.Prefix{}, learns).Match, source, id)
				}
				route := between(site, from.Tag, netip.Prefix{}, netip.Prefix{}, learns)
				route.Match.ConjID = id
				rules = append(rules, route)
			}
		}
	}
	return rules
}

// conjunctionID is that of the sources whose index agrees with index in one bit.
func conjunctionID(index, bit int, learns bool) uint32 {
	id := 1 + uint32(4*bit+(index>>bit)&1)
	if learns {
		id += 2
	}
	return id
}
