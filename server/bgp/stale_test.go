package bgp

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"kvnet/model"
)

func TestAWithdrawnRouteFollowsItsCoveringRouteUntilItExpires(t *testing.T) {
	narrow := netip.MustParsePrefix("10.70.1.0/24")
	wide := netip.MustParsePrefix("10.70.0.0/23")
	red := netip.MustParseAddr("192.0.2.1")
	blue := netip.MustParseAddr("192.0.2.2")
	table := &routeTable{claims: map[netip.Prefix][]claim{}}
	stale := newStaleRoutes(table, time.Hour)
	now := time.Now()
	peer := map[netip.Prefix]netip.Addr{}
	send := func(changes routeChanges) {
		for _, route := range changes.announce {
			peer[route.Destination] = route.Nexthop
		}
		for _, prefix := range changes.withdraw {
			delete(peer, prefix)
		}
	}
	add := func(p netip.Prefix, nexthop netip.Addr) {
		table.claims[p] = []claim{{nexthop: nexthop}}
		send(stale.override(routeChanges{announce: []model.Route{{Destination: p, Nexthop: nexthop}}}, now))
	}
	remove := func(p netip.Prefix) {
		delete(table.claims, p)
		send(stale.override(routeChanges{withdraw: []netip.Prefix{p}}, now))
	}
	expectAfter := func(d time.Duration, want map[netip.Prefix]netip.Addr) {
		t.Helper()
		now = now.Add(d)
		send(stale.expire(now))
		if !maps.Equal(peer, want) {
			t.Fatalf("the peer has %v, want %v", peer, want)
		}
	}
	add(narrow, red)
	remove(narrow)
	expectAfter(0, nil)
	add(wide, blue)
	expectAfter(0, map[netip.Prefix]netip.Addr{wide: blue, narrow: blue})
	remove(wide)
	expectAfter(0, nil)
	add(wide, blue)
	add(narrow, red)
	expectAfter(2*time.Hour, map[netip.Prefix]netip.Addr{wide: blue, narrow: red})
	remove(narrow)
	expectAfter(time.Hour, map[netip.Prefix]netip.Addr{wide: blue, narrow: blue})
	expectAfter(detectionTime, map[netip.Prefix]netip.Addr{wide: blue})
}
