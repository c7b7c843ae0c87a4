package tenants

import (
	"net/http"
	"net/netip"
	"strings"

	"kvnet/integration/internal/testsite"
)

func staticRoute(destination string, nexthop netip.Addr) object {
	return object{"destination": destination, "nexthop": nexthop}
}

func (s *site) setRoutes(t *testsite.Tenant, routes ...object) {
	s.T.Helper()
	r := s.putRoutes(t, routes...)
	if r.Status/100 != 2 {
		s.T.Fatalf("routes %v: %d %s", routes, r.Status, r.Body)
	}
	s.ExpectNoWarning("static routes", r.Warnings)
	s.Settle()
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
	red, blue := s.addMixedTenant("red", l), s.AddTenant("blue", l.second) // two FLAT networks would share the gateway address
	wide, narrow := s.AddVM("wide", red.Second, w1, 21, testsite.Allowed(widePrefix)), s.AddVM("narrow", red.Second, w2, 22, testsite.Allowed(widePrefix))
	client, public := s.AddVM("client", red.First, w1, 11), s.AddVM("public", red.First, w2, 12)
	neighbour, stranger := s.AddVM("peer", red.Second, w1, 23), s.AddVM("blue", blue.First, w1, 11)
	s.floatingIPOf(red, public)
	s.AddBehind(wide, inWidePrefix, inNarrowPrefix)
	s.AddBehind(narrow, inWidePrefix, inNarrowPrefix)

	// The last route covers the router's own networks, whose prefixes are longer.
	s.setRoutes(red, staticRoute(widePrefix, wide.Addr), staticRoute(narrowPrefix, narrow.Addr), staticRoute("10.0.0.0/8", narrow.Addr))
	for _, c := range (hosts{client, public, neighbour}) {
		s.ExpectConnection(c, inWidePrefix, wide, c.Addr)
		s.ExpectConnection(c, inNarrowPrefix, narrow, c.Addr)
	}
	s.ExpectReach(client, neighbour)
	s.ExpectSNAT(client, red.Router)
	toWide := s.NewDatagram(client, endpoint{MAC: red.MAC, IP: inWidePrefix})
	s.expectICMPError("TTL 1 on a static route", toWide.WithTTL(1), ttlExceededAt(red.First.Address(1)), wide)
	s.ExpectDelivery("from behind the next hop", wide.UDPAs(endpoint{MAC: wide.MAC, IP: inWidePrefix}, endpoint{MAC: red.MAC, IP: public.Addr}), hosts{public}, nil)
	s.ExpectDrop("from another tenant", stranger.UDPTo(endpoint{MAC: blue.MAC, IP: inWidePrefix}), wide, narrow)

	if r := s.putRoutes(red, staticRoute(widePrefix, netip.MustParseAddr("10.30.0.5"))); r.Status != http.StatusBadRequest || !strings.Contains(r.Body, "nexthop") {
		s.T.Errorf("a next hop outside the router's networks: %d %s, want 400 with the field", r.Status, r.Body)
	}
	s.setRoutes(red, staticRoute(widePrefix, wide.Addr))
	s.ExpectConnection(client, inNarrowPrefix, wide, client.Addr)

	s.setRoutes(red, staticRoute("0.0.0.0/0", narrow.Addr))
	s.expectArrival("by a default route", s.NewDatagram(client, endpoint{MAC: red.MAC, IP: internetIP}), narrow, s.Upstream)
	s.ExpectConnection(client, s.Upstream.Addr, s.Upstream, red.SNAT)

	s.setRoutes(red)
	s.expectArrival("without routes", s.NewDatagram(client, endpoint{MAC: red.MAC, IP: inWidePrefix}), s.Upstream, wide, narrow)
}

func virtualNextHop(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	virtual := red.Second.Address(100)
	both := func(v *testsite.VMSpec) { v.Port["allowedAddresses"] = []string{widePrefix, virtual.String() + "/32"} }
	a, b := s.AddVM("a", red.Second, w1, 21, both), s.AddVM("b", red.Second, w2, 22, both)
	client := s.AddVM("client", red.First, w1, 11)
	s.AddBehind(a, inWidePrefix)
	s.AddBehind(b, inWidePrefix)
	s.setRoutes(red, staticRoute(widePrefix, virtual))
	s.ExpectDrop("before any VM has the next hop", client.UDPTo(endpoint{MAC: red.MAC, IP: inWidePrefix}), a, b, s.Upstream)

	for _, owner := range (hosts{b, a, b}) {
		s.NoError(owner.GratuitousARP(virtual)(nil))
		s.expectArrival("after the announcement of "+owner.Name, s.NewDatagram(client, endpoint{MAC: red.MAC, IP: inWidePrefix}), owner)
		s.Settle()
		s.ExpectConnection(client, inWidePrefix, owner, client.Addr)
	}
}

func externalNextHop(s *site, l layoutPair) {
	red, blue := s.publish(s.addMixedTenant("red", l)), s.publish(s.addMixedTenant("blue", l))
	machine := s.addExternalMachine()
	s.AddBehind(machine, inWidePrefix)
	s.setRoutes(red.Tenant, staticRoute(widePrefix, machine.Addr), staticRoute(narrowPrefix, s.Upstream.Addr))

	s.expectExternalReach(red, inWidePrefix, machine)
	s.expectArrival("by a longer prefix", s.NewDatagram(red.private, endpoint{MAC: red.MAC, IP: inNarrowPrefix}), s.Upstream, machine)
	s.expectArrival("from another tenant", s.NewDatagram(blue.private, endpoint{MAC: blue.MAC, IP: inWidePrefix}), s.Upstream, machine)
	s.ExpectSNAT(red.private, red.Router)
}
