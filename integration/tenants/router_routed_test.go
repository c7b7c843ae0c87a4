package tenants

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// addRoutedTenant creates a tenant whose router routes two subnets and has no SNAT.
func (s *site) addRoutedTenant(name string, l layoutPair, subnets ...string) *testsite.Tenant {
	s.T.Helper()
	first, second := s.AddNetwork(name, l.first, subnets[0]), s.AddNetwork(name, l.second, subnets[1])
	t := &testsite.Tenant{Router: s.AddRouter(name, s.NewMAC(), first, second), First: first, Second: second}
	s.ExpectNoWarning("routeExternal", s.UpdateRouter(t, object{"routeExternal": true, "enableSnat": false}))
	s.expectUpstreamRoutes(t, first, second)
	s.addUpstreamRoutes(t, first, second)
	return t
}

// expectUpstreamRoutes waits until a router shows the routes to exactly these networks.
func (s *site) expectUpstreamRoutes(t *testsite.Tenant, networks ...*testsite.Network) {
	s.T.Helper()
	type route struct{ Destination, Nexthop string }
	var want []route
	for _, n := range networks {
		want = append(want, route{n.Prefix(), t.SNAT.String()})
	}
	s.Eventually("the upstream routes of "+t.Name, func() error {
		var r struct{ UpstreamRoutes []route }
		s.NoError(json.Unmarshal([]byte(s.Request(http.MethodGet, server.ObjectPath("router", t.Name), nil).Body), &r))
		if !slices.Equal(r.UpstreamRoutes, want) {
			return fmt.Errorf("they are %v, want %v", r.UpstreamRoutes, want)
		}
		return nil
	})
}

// addUpstreamRoutes gives the upstream router such routes until the test ends. They win over earlier ones.
func (s *site) addUpstreamRoutes(t *testsite.Tenant, networks ...*testsite.Network) {
	s.T.Helper()
	for _, n := range networks {
		s.RunIP(s.Upstream, "route", "prepend", n.Prefix(), "via", t.SNAT.String())
		s.T.Cleanup(func() { s.RunIP(s.Upstream, "route", "del", n.Prefix(), "via", t.SNAT.String()) })
	}
}

// forward makes a host a router that sends no redirects, until the test ends.
func (s *site) forward(h *host) {
	s.T.Helper()
	for _, option := range []string{"conf/all/send_redirects", "conf/eth0/send_redirects", "conf/all/rp_filter", "conf/eth0/rp_filter"} {
		s.setIPv4Option(h.NS, option, "0")
	}
	s.setIPv4Option(h.NS, "ip_forward", "1")
	s.T.Cleanup(func() { s.setIPv4Option(h.NS, "ip_forward", "0") })
}

// toRouted returns a datagram from the upstream router to an address behind a tenant's router.
func (s *site) toRouted(t *testsite.Tenant, address netip.Addr) testsite.Datagram {
	s.T.Helper()
	d := s.fromOutside(t.SNAT)
	d.To.IP = address
	return d
}

func routingWithoutNAT(s *site, l layoutPair) {
	red, blue := s.addRoutedTenant("red", l, testsite.FirstSubnet, testsite.SecondSubnet), s.addRoutedTenant("blue", l, "10.30.0", "10.40.0")
	open, closed := s.AddVM("open", red.First, w1, 11, testsite.Allowed("10.30.0.0/24")), s.AddVM("closed", red.Second, w2, 12, testsite.InGroups(testsite.EgressOnly))
	public, member := s.AddVM("public", red.First, w2, 13), s.AddVM("member", red.Second, w1, 14)
	other := s.AddVM("other", blue.First, w2, 11)
	floating, vip := s.floatingIPOf(red, public), s.balancerOf(red.Second, member)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", vip)
	s.discardUDP(open, other, s.Upstream)
	s.forward(s.Upstream)
	s.Settle()

	for _, vm := range (hosts{open, closed, member, other}) {
		s.ExpectConnection(vm, internetIP, s.Upstream, vm.Addr)
	}
	for _, vm := range (hosts{open, member, other}) {
		s.ExpectReach(s.Upstream, vm)
	}
	s.ExpectNoConnection(s.Upstream, closed.Addr)
	s.ExpectConnection(s.Upstream, vip, member, s.Upstream.Addr)
	s.ExpectConnection(open, vip, member, open.Addr)
	s.ExpectReach(open, other)
	s.ExpectConnection(other, vip, member, other.Addr)

	// Floating IPs go on working. The router's own VMs reach them from its external address.
	s.ExpectConnection(public, internetIP, s.Upstream, floating)
	for address, to := range map[netip.Addr]*host{floating: public, floatingVIP: member} {
		s.ExpectConnection(s.Upstream, address, to, s.Upstream.Addr)
		s.ExpectConnection(other, address, to, other.Addr)
		s.ExpectConnection(open, address, to, red.SNAT)
	}

	inbound := s.toRouted(red, open.Addr)
	s.expectICMPError("TTL 1 to a routed prefix", inbound.WithTTL(1), ttlExceededAt(red.SNAT), open)
	s.expectICMPError("too large for a routed prefix", inbound.WithDF(1401), tooLargeAt(open.Addr, 1400), open)
	s.ExpectDrop("out with another tenant's source", open.UDPAs(other.Endpoint(), endpoint{MAC: red.MAC, IP: internetIP}), s.Upstream)
	s.ExpectDrop("in with an internal source", s.Upstream.UDPAs(endpoint{MAC: s.Upstream.MAC, IP: public.Addr}, inbound.To), open)
	s.ExpectDrop("in for another MAC", s.Upstream.UDPTo(endpoint{MAC: s.NewMAC(), IP: open.Addr}), open)

	s.UpdateRouter(blue, object{"routeExternal": true, "routes": []object{staticRoute(red.First.Prefix(), red.SNAT)}})
	s.Settle()
	s.ExpectReach(other, open)
}

// onePrefixOneRouter has two tenants with equal prefixes. The younger router asks first.
func onePrefixOneRouter(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addRoutedTenant("blue", l, testsite.FirstSubnet, "10.40.0")
	redFirst, redSecond := s.AddVM("red", red.First, w1, 11), s.AddVM("red", red.Second, w2, 11)
	blueFirst, blueSecond := s.AddVM("blue", blue.First, w1, 11), s.AddVM("blue", blue.Second, w2, 11)
	public := s.AddVM("public", red.First, w2, 12)
	floating := s.floatingIPOf(red, public)
	s.Settle()
	held := s.openFrom(s.Upstream, 0, blueFirst.Addr)
	s.expectArrival("from a routed prefix", s.NewDatagram(blueSecond, endpoint{MAC: blue.MAC, IP: floating}), public)
	s.ExpectDrop("from a routed prefix that is the receiver's own", blueFirst.UDPTo(endpoint{MAC: blue.MAC, IP: floating}), public)

	s.ExpectWarning("a prefix that is taken", s.UpdateRouter(red, object{"routeExternal": true}), blue.Name)
	s.expectUpstreamRoutes(red, red.Second)
	s.addUpstreamRoutes(red, red.Second)
	s.Settle()
	s.NoError(held.Echo("ping", timeout))
	s.ExpectSNAT(redFirst, red.Router)
	s.ExpectReach(s.Upstream, redSecond)
	s.expectArrival("to the prefix", s.toRouted(red, redFirst.Addr), blueFirst, redFirst)

	s.UpdateRouter(red, object{"routeExternal": true, "enableSnat": false})
	s.Settle()
	s.ExpectDrop("neither routed nor translated", redFirst.UDPTo(endpoint{MAC: red.MAC, IP: internetIP}), s.Upstream)

	s.UpdateRouter(blue, nil)
	s.expectUpstreamRoutes(red, red.First, red.Second)
	s.addUpstreamRoutes(red, red.First)
	s.Settle()
	s.ExpectReach(s.Upstream, redFirst)
	s.ExpectSNAT(blueFirst, blue.Router)
}

// TestRoutedConnectionsSurviveTheirGateway cuts off a dedicated gateway, and then a combined node.
func TestRoutedConnectionsSurviveTheirGateway(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	const combined = "w3"
	s := newSiteOf(t, lab.BareConfig{Gateways: 1, Workers: 3})
	red := s.addRoutedTenant("red", layoutPair{vxlanOnBrInt, vlan}, testsite.FirstSubnet, testsite.SecondSubnet)
	vm, member, public := s.AddVM("vm", red.First, w1, 11), s.AddVM("member", red.Second, w2, 21), s.AddVM("public", red.Second, w2, 22)
	vip, floating := s.balancerOf(red.Second, member), s.floatingIPOf(red, public)
	s.expectGateway(red.Router, gw1)
	s.SetCombined(s.Ctx, combined, true)

	for _, move := range [][2]string{{gw1, combined}, {combined, gw1}} {
		s.WaitNode(s.Ctx, move[1], "COMPLETE", "")
		s.Settle()
		type connection struct {
			name   string
			client *probe.Connection
			server *host
		}
		var clientFirst, serverFirst []connection
		for _, list := range []*[]connection{&clientFirst, &serverFirst} {
			*list = []connection{
				{"outbound", s.openFrom(vm, 0, internetIP), s.Upstream},
				{"inbound", s.openFrom(s.Upstream, 0, vm.Addr), vm},
				{"to a VIP", s.openFrom(s.Upstream, 0, vip), member},
				{"to the router's own floating IP", s.openFrom(vm, 0, floating), public},
			}
		}
		s.NoError(s.Node(move[0]).Unplug(s.Ctx))
		s.expectGateway(red.Router, move[1])
		for _, c := range clientFirst {
			if err := c.client.Echo("ping", timeout); err != nil {
				t.Errorf("%s, after the death of %s: %v", c.name, move[0], err)
			}
			s.NoError(c.client.Reset())
		}
		for _, c := range serverFirst {
			c.server.Service.Say("still there")
			if err := c.client.Hear("still there", timeout); err != nil {
				t.Errorf("%s, the server first, after the death of %s: %v", c.name, move[0], err)
			}
			s.NoError(c.client.Reset())
		}
		s.NoError(s.Node(move[0]).Plug(s.Ctx))
	}
}

// routedPathEnds is pathEnds for a router with routeExternal.
func (s *site) routedPathEnds(l layoutPair, on placement) ([]pathSource, []pathDestination) {
	red, blue := s.addRoutedTenant("red", l, "10.30.0", "10.40.0"), s.addMixedTenant("blue", l)
	s.forward(s.Upstream)
	balance := func(n *testsite.Network, last int, member *host) netip.Addr {
		name := s.NewName("lb")
		harness.ServeUDP(s.T, member.NS, netip.AddrPortFrom(member.Addr, testsite.UDPPort))
		s.Add("loadbalancer", name, object{"name": name, "vip": n.Address(last), "networkId": n.ID, "members": []netip.Addr{member.Addr}, "rules": []object{
			{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort},
			{"protocol": "UDP", "portRangeMin": testsite.UDPPort, "portRangeMax": testsite.UDPPort},
			{"protocol": "ICMP"},
		}})
		return n.Address(last)
	}
	client, vm := s.AddVM("client", red.First, on.clients, 11), s.AddVM("server", red.Second, on.servers, 21)
	balance(red.First, 200, client)
	harness.ServeUDP(s.T, s.Upstream.NS, netip.AddrPortFrom(internetIP, testsite.UDPPort))
	destinations := []pathDestination{
		{name: "internet", address: internetIP, short: true},
		{name: "routed VM", address: vm.Addr, external: true, short: true},
		{name: "routed VIP", address: balance(red.Second, 200, vm), external: true, short: true},
	}
	for i, t := range []*testsite.Tenant{red, blue} {
		where := []string{"of the same router", "behind another router"}[i]
		public := s.AddVM("public", t.First, on.servers, 22)
		floatingVIP, _ := s.AddFloatingIP("fip", t.Router, "", balance(t.First, 201, public))
		destinations = append(destinations,
			pathDestination{name: "floating IP of a VM " + where, address: s.floatingIPOf(t, public), short: t == red},
			pathDestination{name: "floating IP of a VIP " + where, address: floatingVIP})
	}
	return []pathSource{
		{name: "routed member", host: client, short: true},
		{name: "upstream router", host: s.Upstream, external: true, short: true},
		{name: "VM behind another router", host: s.AddVM("client", blue.First, on.clients, 11), external: true},
	}, destinations
}

func routedRecirculations(s *site, l layoutPair) {
	testenv.Prefer(s.T, testenv.HostSwitch) // only there are all paths counted
	on := placement{w1, w2}
	if !slices.Contains(s.Nodes(), gw1) { // all on the router's node
		on.servers = w1
	}
	s.checkPaths(s.routedPathEnds(l, on))
}
