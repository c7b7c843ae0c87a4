package tenants

import (
	"net/http"
	"net/netip"
	"strings"
)

func staticRoute(destination string, nexthop netip.Addr) object {
	return object{"destination": destination, "nexthop": nexthop}
}

func (s *site) setRoutes(t *tenant, routes ...object) {
	s.t.Helper()
	r := s.putRoutes(t, routes...)
	if r.status/100 != 2 {
		s.t.Fatalf("routes %v: %d %s", routes, r.status, r.body)
	}
	s.expectNoWarning("static routes", r.warnings)
	s.settle()
}

// addBehind gives a host addresses that stand for the networks behind it.
func (s *site) addBehind(h *host, addresses ...netip.Addr) {
	s.t.Helper()
	for _, a := range addresses {
		s.ip(h, "addr", "add", hostPrefix(a), "dev", "lo")
	}
}

const (
	widePrefix   = "10.77.0.0/16"
	narrowPrefix = "10.77.1.0/24"
)

var (
	inWidePrefix   = netip.MustParseAddr("10.77.0.5")
	inNarrowPrefix = netip.MustParseAddr("10.77.1.5")
)

func routesThroughVMs(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addTenant("blue", l.second) // two FLAT networks would share the gateway address
	wide, narrow := s.addVM("wide", red.second, w1, 21, allowed(widePrefix)), s.addVM("narrow", red.second, w2, 22, allowed(widePrefix))
	client, public := s.addVM("client", red.first, w1, 11), s.addVM("public", red.first, w2, 12)
	neighbour, stranger := s.addVM("peer", red.second, w1, 23), s.addVM("blue", blue.first, w1, 11)
	s.floatingIPOf(red, public)
	s.addBehind(wide, inWidePrefix, inNarrowPrefix)
	s.addBehind(narrow, inWidePrefix, inNarrowPrefix)

	// The last route covers the router's own networks, whose prefixes are longer.
	s.setRoutes(red, staticRoute(widePrefix, wide.ip), staticRoute(narrowPrefix, narrow.ip), staticRoute("10.0.0.0/8", narrow.ip))
	for _, c := range (hosts{client, public, neighbour}) {
		s.expectConnection(c, inWidePrefix, wide, c.ip)
		s.expectConnection(c, inNarrowPrefix, narrow, c.ip)
	}
	s.expectReach(client, neighbour)
	s.expectSNAT(client, red.router)
	toWide := s.newDatagram(client, endpoint{red.mac, inWidePrefix})
	s.expectICMPError("TTL 1 on a static route", toWide.withTTL(1), ttlExceededAt(red.first.address(1)), wide)
	s.expectDelivery("from behind the next hop", wide.udpAs(endpoint{wide.mac, inWidePrefix}, endpoint{red.mac, public.ip}), hosts{public}, nil)
	s.expectDrop("from another tenant", stranger.udpTo(endpoint{blue.mac, inWidePrefix}), wide, narrow)

	if r := s.putRoutes(red, staticRoute(widePrefix, netip.MustParseAddr("10.30.0.5"))); r.status != http.StatusBadRequest || !strings.Contains(r.body, "nexthop") {
		s.t.Errorf("a next hop outside the router's networks: %d %s, want 400 with the field", r.status, r.body)
	}
	s.setRoutes(red, staticRoute(widePrefix, wide.ip))
	s.expectConnection(client, inNarrowPrefix, wide, client.ip)

	s.setRoutes(red, staticRoute("0.0.0.0/0", narrow.ip))
	s.expectArrival("by a default route", s.newDatagram(client, endpoint{red.mac, internetIP}), narrow, s.ext)
	s.expectConnection(client, s.ext.ip, s.ext, red.snat)

	s.setRoutes(red)
	s.expectArrival("without routes", s.newDatagram(client, endpoint{red.mac, inWidePrefix}), s.ext, wide, narrow)
}

func virtualNextHop(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	virtual := red.second.address(100)
	both := func(v *vmSpec) { v.port["allowedAddresses"] = []string{widePrefix, virtual.String() + "/32"} }
	a, b := s.addVM("a", red.second, w1, 21, both), s.addVM("b", red.second, w2, 22, both)
	client := s.addVM("client", red.first, w1, 11)
	s.addBehind(a, inWidePrefix)
	s.addBehind(b, inWidePrefix)
	s.setRoutes(red, staticRoute(widePrefix, virtual))
	s.expectDrop("before any VM has the next hop", client.udpTo(endpoint{red.mac, inWidePrefix}), a, b, s.ext)

	for _, owner := range (hosts{b, a, b}) {
		s.must(owner.gratuitousARP(virtual)(nil))
		s.expectArrival("after the announcement of "+owner.name, s.newDatagram(client, endpoint{red.mac, inWidePrefix}), owner)
		s.settle()
		s.expectConnection(client, inWidePrefix, owner, client.ip)
	}
}

func externalNextHop(s *site, l layoutPair) {
	red, blue := s.publish(s.addMixedTenant("red", l)), s.publish(s.addMixedTenant("blue", l))
	machine := s.addExternalMachine()
	s.addBehind(machine, inWidePrefix)
	s.setRoutes(red.tenant, staticRoute(widePrefix, machine.ip), staticRoute(narrowPrefix, s.ext.ip))

	s.expectExternalReach(red, inWidePrefix, machine)
	s.expectArrival("by a longer prefix", s.newDatagram(red.private, endpoint{red.mac, inNarrowPrefix}), s.ext, machine)
	s.expectArrival("from another tenant", s.newDatagram(blue.private, endpoint{blue.mac, inWidePrefix}), s.ext, machine)
	s.expectSNAT(red.private, red.router)
}
