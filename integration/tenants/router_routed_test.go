package tenants

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

func (n *network) prefix() string {
	if n.ipv6 {
		return netip.PrefixFrom(n.address(0), 64).Masked().String()
	}
	return n.subnet + ".0/24"
}

func (t *tenant) body() object {
	body := testbed.RouterBody(t.name, t.mac.String(), "external", t.snat.String(), t.first.id, t.second.id)
	if t.routed6 {
		body["routeExternal6"] = true
	}
	return body
}

// updateRouter writes a tenant's router with some other fields, and returns the warnings.
func (s *site) updateRouter(t *tenant, fields object) []string {
	s.t.Helper()
	body := t.body()
	maps.Copy(body, fields)
	return s.write(http.MethodPut, server.ObjectPath("router", t.name), body)
}

// addRoutedTenant creates a tenant whose router routes two subnets and has no SNAT.
func (s *site) addRoutedTenant(name string, l layoutPair, subnets ...string) *tenant {
	s.t.Helper()
	first, second := s.addNetwork(name, l.first, subnets[0]), s.addNetwork(name, l.second, subnets[1])
	t := &tenant{s.addRouter(name, s.newMAC(), first, second), first, second}
	s.expectNoWarning("routeExternal", s.updateRouter(t, object{"routeExternal": true, "enableSnat": false}))
	s.expectUpstreamRoutes(t, first, second)
	s.addUpstreamRoutes(t, first, second)
	return t
}

// expectUpstreamRoutes waits until a router shows the routes to exactly these networks.
func (s *site) expectUpstreamRoutes(t *tenant, networks ...*network) {
	s.t.Helper()
	type route struct{ Destination, Nexthop string }
	var want []route
	for _, n := range networks {
		want = append(want, route{n.prefix(), t.snat.String()})
	}
	s.eventually("the upstream routes of "+t.name, func() error {
		var r struct{ UpstreamRoutes []route }
		s.must(json.Unmarshal([]byte(s.request(http.MethodGet, server.ObjectPath("router", t.name), nil).body), &r))
		if !slices.Equal(r.UpstreamRoutes, want) {
			return fmt.Errorf("they are %v, want %v", r.UpstreamRoutes, want)
		}
		return nil
	})
}

// addUpstreamRoutes gives the upstream router such routes until the test ends. They win over earlier ones.
func (s *site) addUpstreamRoutes(t *tenant, networks ...*network) {
	s.t.Helper()
	for _, n := range networks {
		s.ip(s.ext, "route", "prepend", n.prefix(), "via", t.snat.String())
		s.t.Cleanup(func() { s.ip(s.ext, "route", "del", n.prefix(), "via", t.snat.String()) })
	}
}

// forward makes a host a router that sends no redirects, until the test ends.
func (s *site) forward(h *host) {
	s.t.Helper()
	for _, option := range []string{"conf/all/send_redirects", "conf/eth0/send_redirects", "conf/all/rp_filter", "conf/eth0/rp_filter"} {
		s.setIPv4Option(h.NS, option, "0")
	}
	s.setIPv4Option(h.NS, "ip_forward", "1")
	s.t.Cleanup(func() { s.setIPv4Option(h.NS, "ip_forward", "0") })
}

// toRouted returns a datagram from the upstream router to an address behind a tenant's router.
func (s *site) toRouted(t *tenant, address netip.Addr) datagram {
	s.t.Helper()
	d := s.fromOutside(t.snat)
	d.to.ip = address
	return d
}

func routingWithoutNAT(s *site, l layoutPair) {
	red, blue := s.addRoutedTenant("red", l, firstSubnet, secondSubnet), s.addRoutedTenant("blue", l, "10.30.0", "10.40.0")
	open, closed := s.addVM("open", red.first, w1, 11, allowed("10.30.0.0/24")), s.addVM("closed", red.second, w2, 12, inGroups(egressOnly))
	public, member := s.addVM("public", red.first, w2, 13), s.addVM("member", red.second, w1, 14)
	other := s.addVM("other", blue.first, w2, 11)
	floating, vip := s.floatingIPOf(red, public), s.balancerOf(red.second, member)
	floatingVIP, _ := s.addFloatingIP("fip", red.router, "", vip)
	s.discardUDP(open, other, s.ext)
	s.forward(s.ext)
	s.settle()

	for _, vm := range (hosts{open, closed, member, other}) {
		s.expectConnection(vm, internetIP, s.ext, vm.ip)
	}
	for _, vm := range (hosts{open, member, other}) {
		s.expectReach(s.ext, vm)
	}
	s.expectNoConnection(s.ext, closed.ip)
	s.expectConnection(s.ext, vip, member, s.ext.ip)
	s.expectConnection(open, vip, member, open.ip)
	s.expectReach(open, other)
	s.expectConnection(other, vip, member, other.ip)

	// Floating IPs go on working. The router's own VMs reach them from its external address.
	s.expectConnection(public, internetIP, s.ext, floating)
	for address, to := range map[netip.Addr]*host{floating: public, floatingVIP: member} {
		s.expectConnection(s.ext, address, to, s.ext.ip)
		s.expectConnection(other, address, to, other.ip)
		s.expectConnection(open, address, to, red.snat)
	}

	inbound := s.toRouted(red, open.ip)
	s.expectICMPError("TTL 1 to a routed prefix", inbound.withTTL(1), ttlExceededAt(red.snat), open)
	s.expectICMPError("too large for a routed prefix", inbound.withDF(1401), tooLargeAt(open.ip, 1400), open)
	s.expectDrop("out with another tenant's source", open.udpAs(other.endpoint(), endpoint{red.mac, internetIP}), s.ext)
	s.expectDrop("in with an internal source", s.ext.udpAs(endpoint{s.ext.mac, public.ip}, inbound.to), open)
	s.expectDrop("in for another MAC", s.ext.udpTo(endpoint{s.newMAC(), open.ip}), open)

	s.updateRouter(blue, object{"routeExternal": true, "routes": []object{staticRoute(red.first.prefix(), red.snat)}})
	s.settle()
	s.expectReach(other, open)
}

// onePrefixOneRouter has two tenants with equal prefixes. The younger router asks first.
func onePrefixOneRouter(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addRoutedTenant("blue", l, firstSubnet, "10.40.0")
	redFirst, redSecond := s.addVM("red", red.first, w1, 11), s.addVM("red", red.second, w2, 11)
	blueFirst, blueSecond := s.addVM("blue", blue.first, w1, 11), s.addVM("blue", blue.second, w2, 11)
	public := s.addVM("public", red.first, w2, 12)
	floating := s.floatingIPOf(red, public)
	s.settle()
	held := s.openFrom(s.ext, 0, blueFirst.ip)
	s.expectArrival("from a routed prefix", s.newDatagram(blueSecond, endpoint{blue.mac, floating}), public)
	s.expectDrop("from a routed prefix that is the receiver's own", blueFirst.udpTo(endpoint{blue.mac, floating}), public)

	s.expectWarning("a prefix that is taken", s.updateRouter(red, object{"routeExternal": true}), blue.name)
	s.expectUpstreamRoutes(red, red.second)
	s.addUpstreamRoutes(red, red.second)
	s.settle()
	s.must(held.Echo("ping", timeout))
	s.expectSNAT(redFirst, red.router)
	s.expectReach(s.ext, redSecond)
	s.expectArrival("to the prefix", s.toRouted(red, redFirst.ip), blueFirst, redFirst)

	s.updateRouter(red, object{"routeExternal": true, "enableSnat": false})
	s.settle()
	s.expectDrop("neither routed nor translated", redFirst.udpTo(endpoint{red.mac, internetIP}), s.ext)

	s.updateRouter(blue, nil)
	s.expectUpstreamRoutes(red, red.first, red.second)
	s.addUpstreamRoutes(red, red.first)
	s.settle()
	s.expectReach(s.ext, redFirst)
	s.expectSNAT(blueFirst, blue.router)
}

// TestRoutedConnectionsSurviveTheirGateway cuts off a dedicated gateway, and then a combined node.
func TestRoutedConnectionsSurviveTheirGateway(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	const combined = "w3"
	s := newSiteOf(t, lab.BareConfig{Gateways: 1, Workers: 3})
	red := s.addRoutedTenant("red", layoutPair{vxlanOnBrInt, vlan}, firstSubnet, secondSubnet)
	vm, member, public := s.addVM("vm", red.first, w1, 11), s.addVM("member", red.second, w2, 21), s.addVM("public", red.second, w2, 22)
	vip, floating := s.balancerOf(red.second, member), s.floatingIPOf(red, public)
	s.expectGateway(red.router, gw1)
	s.SetCombined(s.ctx, combined, true)

	for _, move := range [][2]string{{gw1, combined}, {combined, gw1}} {
		s.WaitNode(s.ctx, move[1], "COMPLETE", "")
		s.settle()
		type connection struct {
			name   string
			client *probe.Connection
			server *host
		}
		var clientFirst, serverFirst []connection
		for _, list := range []*[]connection{&clientFirst, &serverFirst} {
			*list = []connection{
				{"outbound", s.openFrom(vm, 0, internetIP), s.ext},
				{"inbound", s.openFrom(s.ext, 0, vm.ip), vm},
				{"to a VIP", s.openFrom(s.ext, 0, vip), member},
				{"to the router's own floating IP", s.openFrom(vm, 0, floating), public},
			}
		}
		s.must(s.Node(move[0]).Unplug(s.ctx))
		s.expectGateway(red.router, move[1])
		for _, c := range clientFirst {
			if err := c.client.Echo("ping", timeout); err != nil {
				t.Errorf("%s, after the death of %s: %v", c.name, move[0], err)
			}
			s.must(c.client.Reset())
		}
		for _, c := range serverFirst {
			c.server.service.Say("still there")
			if err := c.client.Hear("still there", timeout); err != nil {
				t.Errorf("%s, the server first, after the death of %s: %v", c.name, move[0], err)
			}
			s.must(c.client.Reset())
		}
		s.must(s.Node(move[0]).Plug(s.ctx))
	}
}

// routedPathEnds is pathEnds for a router with routeExternal.
func (s *site) routedPathEnds(l layoutPair, on placement) ([]pathSource, []pathDestination) {
	red, blue := s.addRoutedTenant("red", l, "10.30.0", "10.40.0"), s.addMixedTenant("blue", l)
	s.forward(s.ext)
	balance := func(n *network, last int, member *host) netip.Addr {
		name := s.newName("lb")
		harness.ServeUDP(s.t, member.NS, netip.AddrPortFrom(member.ip, udpPort))
		s.create("loadbalancer", name, object{"name": name, "vip": n.address(last), "networkId": n.id, "members": []netip.Addr{member.ip}, "rules": []object{
			{"protocol": "TCP", "portRangeMin": tcpPort, "portRangeMax": tcpPort},
			{"protocol": "UDP", "portRangeMin": udpPort, "portRangeMax": udpPort},
			{"protocol": "ICMP"},
		}})
		return n.address(last)
	}
	client, vm := s.addVM("client", red.first, on.clients, 11), s.addVM("server", red.second, on.servers, 21)
	balance(red.first, 200, client)
	harness.ServeUDP(s.t, s.ext.NS, netip.AddrPortFrom(internetIP, udpPort))
	destinations := []pathDestination{
		{name: "internet", address: internetIP, short: true},
		{name: "routed VM", address: vm.ip, external: true, short: true},
		{name: "routed VIP", address: balance(red.second, 200, vm), external: true, short: true},
	}
	for i, t := range []*tenant{red, blue} {
		where := []string{"of the same router", "behind another router"}[i]
		public := s.addVM("public", t.first, on.servers, 22)
		floatingVIP, _ := s.addFloatingIP("fip", t.router, "", balance(t.first, 201, public))
		destinations = append(destinations,
			pathDestination{name: "floating IP of a VM " + where, address: s.floatingIPOf(t, public), short: t == red},
			pathDestination{name: "floating IP of a VIP " + where, address: floatingVIP})
	}
	return []pathSource{
		{name: "routed member", host: client, short: true},
		{name: "upstream router", host: s.ext, external: true, short: true},
		{name: "VM behind another router", host: s.addVM("client", blue.first, on.clients, 11), external: true},
	}, destinations
}

func routedRecirculations(s *site, l layoutPair) {
	on := placement{w1, w2}
	if !slices.Contains(s.Nodes(), gw1) { // all on the router's node
		on.servers = w1
	}
	s.checkPaths(s.routedPathEnds(l, on))
}
