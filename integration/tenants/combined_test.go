package tenants

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"testing"

	"kvnet/handlers"
	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// TestCombinedNode has w1 as its only gateway. So a VM on w1 is local to its router, and one on w2 is remote.
// The short suite runs the first layout of the cases that are marked short.
func TestCombinedNode(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	var (
		dedicated = layoutPair{vxlan, vxlan}
		onBrInt   = layoutPair{vxlanOnBrInt, vxlanOnBrInt}
		mixed     = layoutPair{vxlan, geneveBrInt}
		vlans     = layoutPair{vlan, vlan}
		common    = []layoutPair{mixed, vlans}
		all       = []layoutPair{mixed, dedicated, onBrInt, vlans, {vxlanOnBrInt, vlan}, {vlan, gre}, {flat, vxlan}, {vxlan, flat}}
	)
	first := func(test func(*site, layout)) func(*site, layoutPair) {
		return func(s *site, l layoutPair) { test(s, l.first) }
	}
	s := newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1})
	s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
	s.setIPv4Option(s.Upstream.NS, "icmp_ratemask", "0")
	for _, c := range []struct {
		name    string
		test    func(*site, layoutPair)
		short   bool
		layouts []layoutPair
	}{
		{"every client reaches every service", func(s *site, l layoutPair) { serviceMatrix(s, l) }, short, all},
		{"a member is reached through its VIP and directly", memberAndVIP, short, []layoutPair{mixed, dedicated, onBrInt}},
		{"health checks reach local and remote members", checkedMembers, long, common},

		{"TTL is decremented and expires", timeExceeded, long, common},
		{"a packet with DF that is too large is refused", fragmentationNeeded, long, common},
		{"large datagrams without DF arrive", largeDatagrams, long, common},
		{"NAT translates ICMP errors", icmpErrorsThroughNAT, long, common},
		{"static routes lead through VMs", routesThroughVMs, long, common},
		{"a static route leads to an external host", externalNextHop, long, common},
		{"networks are routed without NAT", routingWithoutNAT, long, common},
		{"one router routes a prefix", onePrefixOneRouter, long, common},
		{"no path without NAT exceeds the recirculation budget", routedRecirculations, long, recirculationLayouts},
		{"old masks work in a widened prefix", widenedPrefix, long, common},
		{"ports that allow everything pass asymmetric paths", asymmetricPath, long, common},
		{"FTP opens the announced connection", ftpHelper, long, common},
		{"TFTP opens the announced connection", tftpHelper, long, common},
		{"real clients get DHCP options", first(dhcpOptions), long, []layoutPair{onBrInt}},

		{"a copied router is separate from the original", first(copiedRouter), long, []layoutPair{dedicated, onBrInt, vlans}},
		{"a router accepts packets only from its networks", first(routerMACFromOutside), long, common},
	} {
		s.run(c.name, c.short, func(s *site) {
			for i, l := range drawn(s, c.layouts) {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
			}
		})
	}

	// Last, because w2 needs the external network too.
	s.run("one physical network carries everything", short, func(s *site) {
		s.SetCombined(s.Ctx, w2, true)
		s.drain(w2)
		for i, l := range drawn(s, []layoutPair{{vlan, flat}, {flat, vxlanOnBrInt}, vlans}) {
			s.run(l.String(), i == 0, func(s *site) { serviceMatrix(s, l, object{"physicalNetwork": "external"}) })
		}
	})
}

func (s *site) drain(gateway string) {
	s.T.Helper()
	s.Send(http.MethodPost, "/kvnet/v1/gateways/"+gateway+"/drain", nil)
}

// published is a VM with a floating IP, which is the only member of a load balancer with a floating IP.
type published struct {
	*host
	floating, vip, floatingVIP netip.Addr
}

// matrixTenant has a client in its first network and a server in its second on each worker.
type matrixTenant struct {
	*testsite.Tenant
	clients hosts
	servers []published
}

// addMatrixTenant creates a tenant with two subnets. The fields override those of provider networks.
func (s *site) addMatrixTenant(name string, l layoutPair, subnets [2]string, fields ...object) matrixTenant {
	s.T.Helper()
	var networks [2]*testsite.Network
	for i, kind := range []layout{l.first, l.second} {
		if kind.IsTunnel() {
			networks[i] = s.AddNetwork(name, kind, subnets[i])
		} else {
			networks[i] = s.AddNetwork(name, kind, subnets[i], fields...)
		}
	}
	t := matrixTenant{Tenant: &testsite.Tenant{Router: s.AddRouter(name, s.NewMAC(), networks[:]...), First: networks[0], Second: networks[1]}}
	for i, worker := range []string{w1, w2} {
		t.clients = append(t.clients, s.AddVM("client", t.First, worker, 11+i, testsite.InGroups(testsite.EgressOnly)))
		vm, lb := s.AddVM("server", t.Second, worker, 21+i), s.NewName("lb")
		harness.ServeUDP(s.T, vm.NS, netip.AddrPortFrom(vm.Addr, testsite.UDPPort))
		p := published{host: vm, floating: s.floatingIPOf(t.Tenant, vm), vip: t.Second.Address(201 + i)}
		s.Add("loadbalancer", lb, object{"name": lb, "vip": p.vip, "networkId": t.Second.ID, "members": []netip.Addr{vm.Addr}, "rules": []object{
			{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort},
			{"protocol": "UDP", "portRangeMin": testsite.UDPPort, "portRangeMax": testsite.UDPPort},
		}})
		p.floatingVIP, _ = s.AddFloatingIP("fip", t.Router, "", p.vip)
		t.servers = append(t.servers, p)
	}
	return t
}

// serviceMatrix connects local, remote and external clients to each address of local and remote servers. The two
// tenants have equal addresses, unless they would share a wire.
func serviceMatrix(s *site, l layoutPair, fields ...object) {
	subnets := [2]string{testsite.FirstSubnet, testsite.SecondSubnet}
	red := s.addMatrixTenant("red", l, subnets, fields...)
	if l.first == flat {
		subnets[0] = "10.11.0"
	}
	if l.second == flat {
		subnets[1] = "10.21.0"
	}
	blue := s.addMatrixTenant("blue", l, subnets, fields...)
	machine := s.addExternalMachine()
	s.Settle()

	expect := func(from *host, address netip.Addr, to published, source netip.Addr) {
		s.T.Helper()
		s.ExpectConnection(from, address, to.host, source)
		if err := probe.AskUDP(s.Within(timeout), from.NS, 0, netip.AddrPortFrom(address, testsite.UDPPort)); err != nil {
			s.T.Errorf("UDP from %s on %s to %s on %s: %v", from.Name, from.Worker, to.Name, to.Worker, err)
		}
	}
	for _, pair := range [][2]matrixTenant{{red, blue}, {blue, red}} {
		own, other := pair[0], pair[1]
		for _, client := range own.clients {
			s.ExpectSNAT(client, own.Router)
			s.NoError(probe.Ping(s.Within(timeout), client.NS, own.First.Address(1)))
			s.NoError(probe.Ping(s.Within(timeout), client.NS, own.Second.Address(1)))
		}
		for _, to := range own.servers {
			s.ExpectConnection(to.host, internetIP, s.Upstream, to.floating)
			for _, client := range own.clients {
				expect(client, to.Addr, to, client.Addr)
				expect(client, to.vip, to, client.Addr)
			}
			for _, neighbour := range own.servers { // one is the member itself
				expect(neighbour.host, to.vip, to, own.Second.Address(1))
			}
			for _, address := range []netip.Addr{to.floating, to.floatingVIP} {
				expect(machine, address, to, machine.Addr)
				for i := range own.clients {
					expect(own.clients[i], address, to, own.SNAT)
					expect(other.clients[i], address, to, other.SNAT)
					expect(other.servers[i].host, address, to, other.servers[i].floating)
				}
			}
		}
	}

	strangers := hosts{blue.servers[0].host, blue.servers[1].host, blue.clients[0], blue.clients[1]}
	for _, client := range red.clients {
		for i, to := range red.servers {
			s.ExpectDelivery("to the tenant's own VIP", client.UDPTo(endpoint{MAC: red.MAC, IP: to.vip}), hosts{to.host}, strangers)
			if l.first != flat { // FLAT networks share the wire, and so their routers
				s.ExpectDrop("to another tenant's router", client.UDPTo(endpoint{MAC: blue.MAC, IP: blue.servers[i].Addr}), strangers...)
			}
		}
	}
}

func checkedMembers(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	client := s.AddVM("client", red.First, w1, 11)
	members := hosts{s.AddVM("local", red.Second, w1, 21), s.AddVM("remote", red.Second, w2, 22)}
	name, vip := s.NewName("lb"), red.Second.Address(200)
	s.Add("loadbalancer", name, object{
		"name": name, "vip": vip, "networkId": red.Second.ID, "members": []netip.Addr{members[0].Addr, members[1].Addr},
		"rules":       []object{{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort}},
		"healthCheck": object{"type": "TCP", "port": testsite.TCPPort, "interval": 1, "timeout": 1},
	})
	expectStates := func(want string) {
		s.T.Helper()
		s.Eventually("the members' states", func() error {
			var lb struct{ MemberStates []struct{ State string } }
			s.NoError(json.Unmarshal([]byte(s.Request(http.MethodGet, server.ObjectPath("loadbalancer", name), nil).Body), &lb))
			if got := fmt.Sprint(lb.MemberStates); got != want {
				return fmt.Errorf("they are %s, want %s", got, want)
			}
			return nil
		})
	}
	expectStates("[{UP} {UP}]")
	s.NoError(members[1].Service.Close())
	expectStates("[{UP} {DOWN}]")
	s.Settle()
	for range 8 {
		s.ExpectConnection(client, vip, members[0], client.Addr)
	}
}

// TestGatewayRoleUnderTraffic makes w1 a combined node beside gw1, moves a router there and back, and takes the
// role away again.
func TestGatewayRoleUnderTraffic(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	s := newSite(t)
	for _, node := range s.Nodes() {
		harness.UseStaticTunnelRoutes(s.Ctx, t, s.Node(node))
	}
	red := s.addMixedTenant("red", layoutPair{vxlanOnBrInt, vxlan})
	member, remoteMember := s.AddVM("local", red.Second, w1, 21), s.AddVM("remote", red.Second, w2, 22)
	local, remote := s.AddVM("local", red.First, w1, 11), s.AddVM("remote", red.First, w2, 12)
	peer := s.AddVM("peer", red.Second, w1, 31)
	vip := s.balancerOf(red.Second, member, remoteMember)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", vip)
	floating, machine := s.floatingIPOf(red, remote), s.addExternalMachine()
	s.Settle()
	s.ExpectConnection(machine, floating, remote, machine.Addr)

	held := map[string]*probe.Connection{
		"SNAT":                        s.openFrom(local, 0, internetIP),
		"a floating IP":               s.openFrom(machine, 0, floating),
		"a floating IP of a VIP":      s.openFrom(machine, 0, floatingVIP),
		"a VIP, from the local VM":    s.openFrom(local, 0, vip),
		"a VIP, from the remote VM":   s.openFrom(remote, 0, vip),
		"a VIP, from its own network": s.openFrom(peer, 0, vip),
	}
	expectHeld := func(when string) {
		s.T.Helper()
		s.Settle()
		for name, c := range held {
			if err := c.Echo(when, timeout); err != nil {
				s.T.Errorf("%s, the connection to %s: %v", when, name, err)
			}
		}
	}
	moveTo := func(gateway, from string) {
		s.T.Helper()
		s.Send(http.MethodPost, "/kvnet/v1/gateways/"+gateway+"/undrain", nil)
		s.drain(from)
		s.expectGateway(red.Router, gateway)
		expectHeld("after the move to " + gateway)
	}
	// The member speaks first on this idle connection at the end. That passes only if its worker still knows
	// that the connection arrived directly.
	direct := s.openFrom(remote, 0, member.Addr)

	paths := map[string]testsite.Sender{
		"within a network": remoteMember.UDPTo(member.Endpoint()),
		"routed":           remote.UDPTo(endpoint{MAC: red.MAC, IP: member.Addr}),
		"from outside":     s.fromOutside(s.floatingIPOf(red, member)).Send,
	}
	_, err := s.SetGatewayRole(s.Ctx, w1, false) // plugs the cable in
	s.NoError(err)
	s.Settle()
	s.expectNoLoss(paths, member, func() { s.SetCombined(s.Ctx, w1, true) })
	expectHeld("with the role")
	moveTo(w1, gw1)
	moveTo(gw1, w1)
	s.expectNoLoss(paths, member, func() { s.SetCombined(s.Ctx, w1, false) })
	expectHeld("without the role")

	s.SetCombined(s.Ctx, w1, true)
	moveTo(w1, gw1)
	s.Send(http.MethodPost, "/kvnet/v1/gateways/"+gw1+"/undrain", nil)
	s.SetCombined(s.Ctx, w1, false)
	s.expectGateway(red.Router, gw1)
	expectHeld("after the router's node has lost the role")

	member.Service.Say("still there")
	s.NoError(direct.Hear("still there", timeout))
}

func (s *site) expectGateway(r *testsite.Router, want string) {
	s.T.Helper()
	s.Eventually(r.Name+" on "+want, func() error {
		if got := s.gatewayOf(r); got != want {
			return fmt.Errorf("it is on %s", got)
		}
		return nil
	})
}

// Without port security a VM may send from any MAC, but not from the one that marks a gateway's packets.
func TestNoVMSendsTheGatewayMarker(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}, "--guard=false")
	for _, l := range []layout{vxlan, vxlanOnBrInt} {
		s.run(l.String(), false, func(s *site) {
			red := s.AddTenant("red", l)
			vms := hosts{s.AddVM("local", red.First, w1, 11), s.AddVM("remote", red.First, w2, 12)}
			vip := s.balancerOf(red.First, vms[1])
			s.Settle()
			marker := handlers.GatewayMarker(model.MAC(red.MAC))
			for i, from := range vms {
				to := vms[1-i]
				s.ExpectDelivery("from another MAC", from.UDPAs(endpoint{MAC: s.NewMAC(), IP: from.Addr}, to.Endpoint()), hosts{to}, nil)
				s.ExpectDrop("from the marker", from.UDPAs(endpoint{MAC: marker[:], IP: from.Addr}, to.Endpoint()), to)
			}
			a := s.expectArrival("through the gateway", s.NewDatagram(vms[0], endpoint{MAC: red.MAC, IP: vip}), vms[1])
			if a.ethernet.SrcMAC.String() != red.MAC.String() {
				s.T.Errorf("the VM sees the source MAC %s, want the router's, %s", a.ethernet.SrcMAC, red.MAC)
			}
		})
	}
}
