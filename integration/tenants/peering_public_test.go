package tenants

import (
	"maps"
	"net/netip"
	"testing"

	"kvnet/integration/internal/testsite"
)

// This is the second half of the peering oracle. Each public path runs before two routers peer, while they do, and afterwards.

// clientModes are the ways in which a team's packets leave its router.
var clientModes = []struct {
	name   string
	fields object
}{
	{"SNAT", object{}},
	{"routed", object{"routeExternal": true}},
	{"routed without SNAT", object{"routeExternal": true, "enableSnat": false}},
}

func TestAPeeringRemovesNoPath(t *testing.T) {
	t.Parallel()
	s := newRouterSite(t).overIPv6()
	s.forward(s.Upstream)
	s.SetIPv6Option(s.Upstream, "conf/all/forwarding", "1")
	drawn := drawNeighbourhoods(t)
	for i, mode := range clientModes {
		s.run(mode.name, true, func(s *site) { publicPaths(s, drawn[i%len(drawn)], mode.fields) })
	}
}

func publicPaths(s *site, n neighbourhood, fields object) {
	client, server := s.addNeighbours(n, false)
	red, hub := client.tenant, server.tenant
	unlisted := s.addRoutedVM(red, red.Second, w2, 21)
	member := s.addRoutedVM(hub, hub.Second, n.hubWorker, 21)
	s.balancerOf(hub.Second, member.V4)
	floatingVIP, _ := s.AddFloatingIP("fip", hub.Router, "", hub.Second.Address4(200))
	services := map[netip.Addr]*host{s.floatingIPOf(hub, server.V4): server.V4, floatingVIP: member.V4}
	s.RouteExternal6(red)
	s.RouteExternal6(hub)
	s.UpdateRouter(red, fields)
	ownSource := func(routedVM) netip.Addr { return red.SNAT }
	if fields["routeExternal"] == true {
		ownSource = func(vm routedVM) netip.Addr { return vm.V4.Addr }
		for _, network := range []*testsite.Network{red.First, red.Second} {
			route := network.Subnet + ".0/24"
			s.RunIP(s.Upstream, "route", "add", route, "via", red.SNAT.String())
			s.T.Cleanup(func() { s.RunIP(s.Upstream, "route", "del", route) })
		}
	}
	// Only a source that the hub lists needs SNAT.
	expectPaths := func(when string, listedSource netip.Addr) {
		s.settleAndPurge()
		s.run(when, true, func(s *site) {
			for address, vm := range services {
				s.ExpectConnection(client.V4, address, vm, listedSource)
				s.ExpectConnection(unlisted.V4, address, vm, ownSource(unlisted))
			}
			s.ExpectReach(client.host, server.host)
			s.ExpectConnection(client.host, hub.Second.Address(200), member.host, client.Addr)
			s.ExpectConnection(client.V4, internetIP, s.Upstream.V4, ownSource(client.routedVM))
		})
	}
	expectPaths("before", ownSource(client.routedVM))

	entry := entryFor(red)
	entry["cidrs"] = around(client.V4.Addr, 16)
	s.setPeerings(hub, entry)
	peered := object{"peerings": []object{entryFor(hub)}}
	maps.Copy(peered, fields)
	s.UpdateRouter(red, peered)
	expectPaths("peered", red.SNAT)

	s.setPeerings(hub)
	s.UpdateRouter(red, fields)
	expectPaths("afterwards", ownSource(client.routedVM))
}

// settleAndPurge also does what an agent would, on a switch whose cached flows may outlast a change of the rules.
func (s *site) settleAndPurge() {
	s.T.Helper()
	s.Settle()
	for _, node := range s.Nodes() {
		s.NoError(s.Node(node).PurgeIfMegaflowsGoStale(s.Ctx))
	}
}
