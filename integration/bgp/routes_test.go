package bgp

import (
	"fmt"
	"maps"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// routes are next hops by destination.
type routes map[netip.Prefix]netip.Addr

func union(list ...routes) routes {
	all := routes{}
	for _, r := range list {
		maps.Copy(all, r)
	}
	return all
}

func isLearned(r netlink.Route) bool {
	return r.Protocol == unix.RTPROT_BGP || r.Protocol == unix.RTPROT_BIRD
}

// nexthopOf is invalid unless a route has exactly one. FRR repeats that of IPv6 for each server.
func nexthopOf(r netlink.Route) netip.Addr {
	gateway := r.Gw
	for _, path := range r.MultiPath {
		if gateway != nil && !gateway.Equal(path.Gw) {
			return netip.Addr{}
		}
		gateway = path.Gw
	}
	nexthop, _ := netip.AddrFromSlice(gateway)
	return nexthop.Unmap()
}

// learnedRoutes reads what the daemons have put into the upstream router's kernel.
func (s *site) learnedRoutes() (routes, error) {
	learned := routes{}
	return learned, s.upstream.Do(func() error {
		list, err := netlink.RouteList(nil, netlink.FAMILY_ALL)
		for _, r := range list {
			if isLearned(r) {
				learned[netip.MustParsePrefix(r.Dst.String())] = nexthopOf(r)
			}
		}
		return err
	})
}

// expectRoutes waits until the upstream router has exactly these routes.
func (s *site) expectRoutes(when string, list ...routes) {
	s.T.Helper()
	want := union(list...)
	s.Eventually("the learned routes "+when, func() error {
		got, err := s.learnedRoutes()
		if err == nil && !maps.Equal(got, want) {
			err = fmt.Errorf("they are %v, want %v", got, want)
		}
		return err
	})
}

// withoutLosingRoutes fails the test if the upstream router's kernel loses a route during an event, however briefly.
func (s *site) withoutLosingRoutes(event string, run func()) {
	s.T.Helper()
	before, err := s.learnedRoutes()
	s.NoError(err)
	updates := make(chan netlink.RouteUpdate, 1024)
	done := make(chan struct{})
	defer close(done)
	s.NoError(s.upstream.Do(func() error { return netlink.RouteSubscribe(updates, done) }))
	run()
	// The routes of a new tenant show that the peer has processed all that came before.
	s.addTenants(green)
	s.expectRoutes("after "+event, before, green.routes())
	s.Delete("router", green.name())
	s.Delete("network", green.name())
	s.expectRoutes("after "+event, before)
	for u := range updates {
		if u.Type != unix.RTM_DELROUTE || !isLearned(u.Route) {
			continue
		}
		prefix := netip.MustParsePrefix(u.Dst.String())
		if _, isMarker := green.routes()[prefix]; isMarker {
			return
		}
		s.T.Errorf("the route to %s was removed during %s", prefix, event)
	}
	s.T.Fatal("the kernel's route updates have ended")
}
