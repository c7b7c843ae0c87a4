package tenants

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// TestIPv6 runs each case with each of its layouts. The short suite runs the first layout of the cases that are
// marked short.
func TestIPv6(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	var (
		mixed  = layoutPair{vxlan, geneveBrInt}
		vlans  = layoutPair{vlan, vlan}
		common = []layoutPair{mixed, {vxlanOnBrInt, vxlanOnBrInt}, vlans}
		all    = slices.Concat(common, []layoutPair{{flat, vxlan}})
	)
	s := newRouterSite(t).overIPv6()
	for _, c := range []struct {
		name    string
		test    func(*site, layoutPair)
		short   bool
		layouts []layoutPair
	}{
		{"dhclient", dhclient6, short, all},
		{"guests with only IPv6", guestsWithOnlyIPv6, short, common},
		{"port security", portSecurity6, short, all},
		{"security groups", securityGroups6, short, all},
		{"routing", routing6, short, all},
		{"external routing", externalRouting6, short, common},
		{"no host outside passes for a neighbour", insideSourcesFromOutside, short, common},
		{"no host outside passes for a health check", forgedHealthCheck, long, common},
		{"errors may come from an internal address", errorsFromInsideSources, short, common},
		{"guests that ignore the MTU", func(s *site, l layoutPair) { ignoredMTU(s, l.second) }, short, []layoutPair{mixed, vlans}},
		{"static routes", staticRoutes6, long, common},
		{"load balancer", balancer6, short, common},
		{"virtual address", virtualAddress6, long, common},
		{"the first packet to a neighbour in the LAN arrives", firstPacketToLAN, long, common},
		{"a silent neighbour is found", silentHolder, long, common},
		{"a neighbour that moves silently is found", silentMove, long, common},
		{"allowed MACs", nestedMachinesIn, long, common},
		{"two tenants fail over with one virtual MAC", firewallPairsIn, long, common[1:]},
		{"the LAN's router", lanRouter6, long, []layoutPair{{flat, flat}}},
		{"a network gets IPv6 when its owner asks", optInToIPv6, long, common},
		{"a router takes IPv6 only from dual-stack networks", onlyFromDualStack, long, []layoutPair{{flat, vxlan}, {flat, vlan}}},
		{"the switch answers solicitations", solicitationsWithoutServer, long, common},
		{"the switch follows no option's length", solicitationWithLongOption, short, []layoutPair{{vxlanOnBrInt, vxlanOnBrInt}}},
		{"the server answers for a switch that cannot", solicitationsByServer, long, []layoutPair{{vxlanOnBrInt, vlan}}},
	} {
		s.run(c.name, c.short, func(s *site) {
			for i, l := range drawn(s, c.layouts) {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
			}
		})
	}
}

func TestIPv6Balancing(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	runBalancerCases(func() *site { return newRouterSite(t).overIPv6() }, balancerCase{"new connections need no gateway", balancedWithoutGateway})
}

// TestIPv6OnCombinedNodes has two gateways, which are the workers.
func TestIPv6OnCombinedNodes(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 2}).overIPv6()
	for _, l := range []layoutPair{{vxlan, geneveBrInt}, {vlan, vxlanOnBrInt}} {
		s.run(l.String(), true, func(s *site) {
			s.run("routing", true, func(s *site) { routing6(s, l) })
			s.run("external routing", true, func(s *site) { externalRouting6(s, l) })
			s.run("failover", true, func(s *site) { failover6(s, l) })
		})
	}
}

// otherTenant has the prefixes of the first, where its networks are apart from it.
func (s *site) otherTenant(l layoutPair) *testsite.Tenant { return s.AddTenant("blue", l.second) }

func routing6(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.otherTenant(l)
	a, b, neighbour := s.AddVM("a", red.First, w1, 11), s.AddVM("b", red.Second, w2, 21), s.AddVM("peer", red.First, w2, 12)
	near, blueA, blueB := s.AddVM("near", red.Second, w1, 22), s.AddVM("blue", blue.First, w1, 11), s.AddVM("blue", blue.Second, w2, 21)
	harness.ServeUDP(s.T, b.NS, netip.AddrPortFrom(b.Addr, testsite.UDPPort))
	s.Settle()
	for _, to := range (hosts{neighbour, b, near}) {
		s.ExpectReach(a, to)
		s.ExpectReach(to, a)
		s.ExpectReach(a.V4, to.V4)
	}
	s.ExpectReach(blueA, blueB)
	d := s.NewDatagram(a, endpoint{MAC: red.MAC, IP: b.Addr})
	if got := s.expectArrival("to another network", d, b, blueB); got.ip.TTL != testsite.InitialTTL-1 {
		s.T.Errorf("hop limit %d, want %d", got.ip.TTL, testsite.InitialTTL-1)
	}
	s.ExpectDrop("to another tenant's router", blueA.UDPTo(endpoint{MAC: red.MAC, IP: b.Addr}), b)
	s.ExpectDrop("from a link-local address", a.UDPAs(endpoint{MAC: a.MAC, IP: a.LinkLocal()}, d.To), b)
	s.ExpectDrop("to the outside without routeExternal6", a.UDPTo(endpoint{MAC: red.MAC, IP: testsite.InternetIP6}), s.Upstream)
	s.expectICMPError("hop limit 1", d.WithTTL(1), ttlExceededAt(red.First.Address(1)), b)
	for _, gateway := range []netip.Addr{red.First.Address(1), red.Second.Address(1)} {
		s.NoError(probe.Ping(s.Within(timeout), a.NS, gateway))
	}
	s.NoError(probe.AskUDPAtLength(s.Within(timeout), a.NS, netip.AddrPortFrom(b.Addr, testsite.UDPPort), 5, 3000))

	s.Output(a, "ping", "-c1", "-w30", "-s3000", b.Addr.String())

	red.Second.Body["mtu"] = model.MinMTU6
	s.Update("network", red.Second.ID, red.Second.Body)
	s.Settle()
	s.expectArrival("the largest packet", d.WithDF(model.MinMTU6), b)
	s.expectICMPError("a larger one", d.WithDF(model.MinMTU6+1), tooLargeAt(red.First.Address(1), model.MinMTU6), b)
}

func externalRouting6(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.otherTenant(l)
	open, closed := s.AddVM("open", red.First, w1, 11), s.AddVM("closed", red.Second, w2, 12, testsite.InGroups(testsite.EgressOnly))
	other, member := s.AddVM("blue", blue.First, w1, 11), s.AddVM("member", red.Second, w1, 13)
	vip, machine := s.balancerOf(red.Second, member), s.addExternalMachine()
	s.ExpectNoWarning("routeExternal6", s.RouteExternal6(red))
	s.RunIP(machine, "route", "add", red.First.Prefix(), "via", testsite.IPv6Of(red.SNAT).String())
	s.Settle()
	for _, vm := range (hosts{open, closed}) {
		s.ExpectConnection(vm, testsite.InternetIP6, s.Upstream, vm.Addr)
		s.ExpectConnection(vm.V4, internetIP, s.Upstream.V4, red.SNAT)
	}
	s.ExpectReach(s.Upstream, open)
	s.ExpectReach(open, machine)
	s.ExpectNoConnection(s.Upstream, closed.Addr)
	s.ExpectConnection(s.Upstream, vip, member, s.Upstream.Addr)
	s.NoError(probe.Ping(s.Within(timeout), s.Upstream.NS, testsite.IPv6Of(red.SNAT)))

	inbound := s.fromOutside(red.SNAT)
	inbound.To.IP = open.Addr
	s.expectICMPError("hop limit 1", inbound.WithTTL(1), ttlExceededAt(testsite.IPv6Of(red.SNAT)), open)
	s.expectICMPError("too large", inbound.WithDF(1401), tooLargeAt(open.Addr, 1400), open)
	s.ExpectDrop("in with an internal source", s.Upstream.UDPAs(endpoint{MAC: s.Upstream.MAC, IP: closed.Addr}, inbound.To), open)

	blue.Routed6 = true
	s.ExpectWarning("a prefix that is taken", s.UpdateRouter(blue, nil), red.Name)
	s.Settle()
	s.expectArrival("to the prefix", inbound, open, other)
	s.ExpectDrop("from the same prefix of another tenant", other.UDPTo(endpoint{MAC: blue.MAC, IP: testsite.InternetIP6}), s.Upstream)
}

func staticRoutes6(s *site, l layoutPair) {
	const wide, narrow = "2001:db8:77::/48", "2001:db8:77:1::/64"
	inWide, inNarrow := netip.MustParseAddr("2001:db8:77::5"), netip.MustParseAddr("2001:db8:77:1::5")
	red, blue := s.addMixedTenant("red", l), s.otherTenant(l)
	client, hop, stranger := s.AddVM("client", red.First, w1, 11), s.AddVM("hop", red.Second, w2, 21, testsite.Allowed(wide)), s.AddVM("blue", blue.First, w1, 11)
	machine := s.addExternalMachine()
	s.AddBehind(hop, inWide, inNarrow)
	s.AddBehind(machine, inNarrow)
	s.RunIP(machine, "route", "add", red.First.Prefix(), "via", testsite.IPv6Of(red.SNAT).String())
	s.RouteExternal6(red)
	s.ExpectWarning("a prefix that is not routed", s.putRoutes(red, staticRoute(wide, hop.Addr), staticRoute(narrow, machine.Addr)).Warnings, wide)
	s.Settle()
	s.ExpectConnection(client, inWide, hop, client.Addr)
	s.ExpectConnection(client, inNarrow, machine, client.Addr)
	s.ExpectDrop("from another tenant", stranger.UDPTo(endpoint{MAC: blue.MAC, IP: inWide}), hop)
	s.setRoutes(red, staticRoute("::/0", hop.Addr))
	s.expectArrival("by a default route", s.NewDatagram(client, endpoint{MAC: red.MAC, IP: testsite.InternetIP6}), hop, s.Upstream)
	s.ExpectConnection(client.V4, internetIP, s.Upstream.V4, red.SNAT)
}

// balancer6 lists members by their IPv4 addresses. Each family has its own health.
func balancer6(s *site, l layoutPair) {
	const checkedPort = 8080
	b := s.newBalancer("red", l)
	clients := hosts{s.AddVM("client", b.clients, w1, 11), s.AddVM("client", b.members, w1, 12)}
	only4, only6 := s.addMember(b, w1, 21), s.addMember(b, w2, 22)
	for _, m := range (hosts{only4.V4, only6}) {
		harness.ServeTCP(s.T, m.NS, netip.AddrPortFrom(m.Addr, checkedPort))
	}
	b.body["healthCheck"] = refusalCheck(checkedPort)
	s.setMembers(b, only4.V4, only6.V4)
	for vip, member := range map[netip.Addr]*host{b.vip: only6, b.members.Address4(200): only4.V4} {
		s.Eventually("only the member that passes the check gets connections to "+vip.String(), func() error {
			for i := range 16 {
				seen, err := probe.AskTCP(s.Within(timeout), clients[i%2].NS, 0, netip.AddrPortFrom(vip, testsite.TCPPort))
				if err != nil || !slices.Contains(member.Service.Peers(), seen) {
					return errors.Join(err, fmt.Errorf("%s does not get connection %d", member.Name, i))
				}
			}
			return nil
		})
	}
	s.NoError(probe.AskUDP(s.Within(timeout), clients[0].NS, 0, b.at(testsite.UDPPort)))
	s.NoError(probe.Ping(s.Within(timeout), clients[1].NS, b.vip))
}

func virtualAddress6(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	virtual := red.First.Address(100)
	a, b := s.AddVM("a", red.First, w1, 11, testsite.Allowed(testsite.HostPrefix(virtual))), s.AddVM("b", red.First, w2, 12, testsite.Allowed(testsite.HostPrefix(virtual)))
	clients := hosts{s.AddVM("peer", red.First, w1, 13), s.AddVM("peer", red.First, w2, 14), s.AddVM("routed", red.Second, w1, 21), s.Upstream}
	s.RouteExternal6(red)
	s.Settle()
	for _, owner := range (hosts{b, a, b}) {
		s.AddAddress(owner, virtual)
		source := endpoint{MAC: owner.MAC, IP: virtual}
		if owner == a { // as MetalLB does in a guest with stable privacy addresses
			source.IP = netip.MustParseAddr("fe80::1234:5678:9abc:def0")
		}
		s.ExpectDelivery("the advertisement", owner.Advertise(source, endpoint{MAC: owner.MAC, IP: virtual}), clients[:2], nil)
		s.ExpectDrop("that of a neighbour's address", owner.Advertise(source, endpoint{MAC: owner.MAC, IP: clients[0].Addr}), clients[1])
		s.ExpectDrop("the advertisement of a VM that is not allowed the address", clients[0].GratuitousARP(virtual), a, b)
		for _, c := range clients {
			s.ExpectConnection(c, virtual, owner, c.Addr)
		}
		s.RunIP(owner, "addr", "del", testsite.HostPrefix(virtual), "dev", "eth0")
	}
}

// optInToIPv6 starts with objects as an earlier release stored them.
func optInToIPv6(s *site, l layoutPair) {
	n := s.AddNetwork("red", l.first, testsite.FirstSubnet, object{"cidr6": nil, "gatewayIp6": nil})
	group := s.AddGroup(s.NewName("stored"), object{"direction": "ingress"}, object{"direction": "egress"})
	a, b := s.AddVM("a", n, w1, 11), s.AddVM("b", n, w2, 12)
	stored := s.AddVM("stored", n, w2, 13, testsite.InGroups(group))
	s.Settle()
	s.ExpectDrop("without cidr6", a.UDPTo(b.Endpoint()), b)

	n.Body["cidr6"] = n.Prefix()
	s.Update("network", n.ID, n.Body)
	s.Settle()
	s.ExpectReach(a, b)
	s.ExpectReach(a.V4, stored.V4)
	s.ExpectDrop("to a group without IPv6 rules", a.UDPTo(stored.Endpoint()), stored)
	s.ExpectDrop("from it", stored.UDPTo(a.Endpoint()), a)
}

func onlyFromDualStack(s *site, l layoutPair) {
	older, newer := s.AddNetwork("red", l.first, testsite.FirstSubnet, object{"cidr6": nil, "gatewayIp6": nil}), s.AddNetwork("red", l.second, testsite.SecondSubnet)
	red := &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), older, newer), First: older, Second: newer}
	machine, hop := s.AddMachine("lan", lab.SegmentProvider, older.Address4(2)), s.AddVM("hop", newer, w1, 21, testsite.Allowed("::/0"))
	s.setRoutes(red, staticRoute("::/0", hop.Addr), staticRoute("0.0.0.0/0", hop.V4.Addr))
	s.ExpectDelivery("IPv4", machine.V4.UDPTo(endpoint{MAC: red.MAC, IP: internetIP}), hosts{hop}, nil)
	s.ExpectDrop("IPv6", machine.UDPTo(endpoint{MAC: red.MAC, IP: testsite.InternetIP6}), hop)
}

// expectGatewayResolved has a VM forget its neighbours, and connect through its gateway.
func (s *site) expectGatewayResolved(from, to *host) {
	s.T.Helper()
	s.RunIP(from, "-6", "neigh", "flush", "dev", "eth0")
	s.ExpectReach(from, to)
	if neighbours := s.Output(from, "ip", "-6", "neigh"); !strings.Contains(neighbours, " router ") {
		s.T.Errorf("%s knows no router:\n%s", from.Name, neighbours)
	}
}

func solicitationsWithoutServer(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	a, b := s.AddVM("a", red.First, w1, 11), s.AddVM("b", red.Second, w2, 21)
	s.Settle()
	s.NoError(s.Signal(syscall.SIGSTOP))
	defer func() { s.NoError(s.Signal(syscall.SIGCONT)) }()
	s.expectGatewayResolved(a, b)
}

func solicitationsByServer(s *site, l layoutPair) {
	for _, name := range s.Nodes() {
		node := s.Node(name)
		restore := sync.OnceFunc(func() { s.NoError(node.Vsctl(s.Ctx, "clear", "bridge", lab.BrInt, "flow_tables")) })
		s.T.Cleanup(restore)
		s.NoError(node.Vsctl(s.Ctx, "--", "--id=@full", "create", "Flow_Table", "flow_limit=0", "overflow_policy=refuse",
			"--", "set", "bridge", lab.BrInt, fmt.Sprintf("flow_tables:%d=@full", flow.TableAdvertise)))
	}
	red := s.addMixedTenant("red", l)
	a, b := s.AddVM("a", red.First, w1, 11), s.AddVM("b", red.Second, w2, 21)
	s.expectGatewayResolved(a, b)
}

// failover6 moves a router under open connections.
func failover6(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vms, member := hosts{s.AddVM("a", red.First, w1, 11), s.AddVM("b", red.First, w2, 12)}, s.AddVM("member", red.Second, w2, 21)
	name := s.NewName("lb")
	body := object{"name": name, "networkId": red.Second.ID, "members": []netip.Addr{member.Addr}, "rules": []object{workloadRule()}}
	maps.Copy(body, red.Second.VIPFields(200))
	s.Add("loadbalancer", name, body)
	vip := netip.AddrPortFrom(red.Second.Address(200), balancedWorkloadPort)
	s.RouteExternal6(red)
	s.Settle()
	move := func() {
		from := s.gatewayOf(red.Router)
		s.drain(from)
		s.expectGateway(red.Router, map[string]string{w1: w2, w2: w1}[from])
		s.Send(http.MethodPost, "/kvnet/v1/gateways/"+from+"/undrain", nil)
		s.Settle()
	}
	s.expectSurvival(vms, netip.AddrPortFrom(testsite.InternetIP6, workloadPort), s.Upstream, move)
	s.expectSurvival(append(hosts{s.Upstream}, vms...), vip, member, move)
}
