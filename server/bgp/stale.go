package bgp

import (
	"net/netip"
	"time"

	"kvnet/model"
)

// detectionTime is more than a peer needs to notice a dead server, which is the hold time of 90 s.
const detectionTime = 2 * time.Minute

// staleRoutes are withdrawn routes that the peer may still have from a server that has crashed or is cut off. Such a route
// would hide a shorter prefix of a new owner. So it is announced again with that owner's next hop, and wins by its MED.
type staleRoutes struct {
	table    *routeTable
	lifetime time.Duration
	routes   map[netip.Prefix]staleRoute
}

type staleRoute struct {
	expires time.Time
	// nexthop is invalid while the route is not announced.
	nexthop netip.Addr
}

func newStaleRoutes(table *routeTable, restartTime time.Duration) *staleRoutes {
	return &staleRoutes{table: table, lifetime: restartTime + detectionTime, routes: map[netip.Prefix]staleRoute{}}
}

// override takes in the table's latest changes, and returns what to tell the peer.
func (s *staleRoutes) override(changes routeChanges, now time.Time) routeChanges {
	if len(changes.announce)+len(changes.withdraw) == 0 {
		return changes
	}
	out := routeChanges{announce: changes.announce}
	for _, route := range changes.announce {
		delete(s.routes, route.Destination)
	}
	for _, prefix := range changes.withdraw {
		s.routes[prefix] = staleRoute{expires: now.Add(s.lifetime)}
		if !s.coveringNexthop(prefix).IsValid() {
			out.withdraw = append(out.withdraw, prefix)
		}
	}
	for prefix, route := range s.routes {
		nexthop := s.coveringNexthop(prefix)
		switch {
		case nexthop == route.nexthop:
			continue
		case nexthop.IsValid():
			out.announce = append(out.announce, model.Route{Destination: prefix, Nexthop: nexthop})
		default:
			out.withdraw = append(out.withdraw, prefix)
		}
		s.routes[prefix] = staleRoute{route.expires, nexthop}
	}
	return out
}

// coveringNexthop is that of the table's longest route that contains a prefix. It is invalid if there is none.
func (s *staleRoutes) coveringNexthop(p netip.Prefix) (nexthop netip.Addr) {
	for bits := p.Bits() - 1; bits >= 0 && !nexthop.IsValid(); bits-- {
		nexthop = s.table.nexthop(netip.PrefixFrom(p.Addr(), bits).Masked())
	}
	return nexthop
}

// expire forgets the routes that the peer has dropped by now. It returns only withdrawals.
func (s *staleRoutes) expire(now time.Time) (changes routeChanges) {
	for prefix, route := range s.routes {
		if now.Before(route.expires) {
			continue
		}
		delete(s.routes, prefix)
		if route.nexthop.IsValid() {
			changes.withdraw = append(changes.withdraw, prefix)
		}
	}
	return changes
}
