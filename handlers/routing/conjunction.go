package routing

import (
	"math/bits"

	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// conjunctions match the same packets as pairs, with one rule for each source and each destination.
//
// Two networks differ if their indexes differ in some bit. So for each bit and value, one conjunction joins the sources whose index
// has that value with the destinations whose index has not. It exists twice, because Delivery.Learns of the destination changes
// the actions. Every rule matches the router's MAC, so all routers can use the same ids.
func conjunctions(db state.View, toRouter rule.Draft, site handlers.Site, table handlers.RoutingTable) {
	width := bits.Len(uint(len(table.Internal) - 1))
	used := map[uint32]bool{}
	for i, to := range table.Internal {
		d, _ := site.DeliveryIn(db, to.ID)
		for bit := range width {
			id := conjunctionID(^i, bit, d.Learns())
			used[id] = true
			toRouter.To(to.Prefix).Do(flow.Conjunction{ID: id, Dimension: 2, Of: 2})
		}
	}
	for i, from := range table.Internal {
		behind := table.Behind(from)
		for bit := range width {
			for _, learns := range []bool{false, true} {
				id := conjunctionID(i, bit, learns)
				if !used[id] {
					continue
				}
				for _, prefix := range behind {
					toRouter.Tagged(from.Tag).From(handlers.MatchPrefix(prefix)).Do(flow.Conjunction{ID: id, Dimension: 1, Of: 2})
				}
				toRouter.Conjunction(id).Untag(from.Tag).After(forward(site.MAC, learns)...).Goto(flow.TableGwDrop)
			}
		}
	}
}

// conjunctionID is that of the sources whose index agrees with index in one bit.
func conjunctionID(index, bit int, learns bool) uint32 {
	id := 1 + uint32(4*bit+(index>>bit)&1)
	if learns {
		id += 2
	}
	return id
}
