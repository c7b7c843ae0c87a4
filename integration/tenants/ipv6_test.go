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
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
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
		{"port security", portSecurity6, short, all},
		{"security groups", securityGroups6, short, all},
		{"routing", routing6, short, all},
		{"external routing", externalRouting6, short, common},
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
			for i, l := range c.layouts {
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
func (s *site) otherTenant(l layoutPair) *tenant { return s.addTenant("blue", l.second) }

func routing6(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.otherTenant(l)
	a, b, neighbour := s.addVM("a", red.first, w1, 11), s.addVM("b", red.second, w2, 21), s.addVM("peer", red.first, w2, 12)
	near, blueA, blueB := s.addVM("near", red.second, w1, 22), s.addVM("blue", blue.first, w1, 11), s.addVM("blue", blue.second, w2, 21)
	harness.ServeUDP(s.t, b.NS, netip.AddrPortFrom(b.ip, udpPort))
	s.settle()
	for _, to := range (hosts{neighbour, b, near}) {
		s.expectReach(a, to)
		s.expectReach(to, a)
		s.expectReach(a.v4, to.v4)
	}
	s.expectReach(blueA, blueB)
	d := s.newDatagram(a, endpoint{red.mac, b.ip})
	if got := s.expectArrival("to another network", d, b, blueB); got.ip.TTL != initialTTL-1 {
		s.t.Errorf("hop limit %d, want %d", got.ip.TTL, initialTTL-1)
	}
	s.expectDrop("to another tenant's router", blueA.udpTo(endpoint{red.mac, b.ip}), b)
	s.expectDrop("from a link-local address", a.udpAs(endpoint{a.mac, a.linkLocal()}, d.to), b)
	s.expectDrop("to the outside without routeExternal6", a.udpTo(endpoint{red.mac, internetIP6}), s.ext)
	s.expectICMPError("hop limit 1", d.withTTL(1), ttlExceededAt(red.first.address(1)), b)
	for _, gateway := range []netip.Addr{red.first.address(1), red.second.address(1)} {
		s.must(probe.Ping(s.within(timeout), a.NS, gateway))
	}
	s.must(probe.AskUDPAtLength(s.within(timeout), a.NS, netip.AddrPortFrom(b.ip, udpPort), 5, 3000))

	s.output(a, "ping", "-c1", "-w30", "-s3000", b.ip.String())

	red.second.body["mtu"] = model.MinMTU6
	s.write(http.MethodPut, server.ObjectPath("network", red.second.id), red.second.body)
	s.settle()
	s.expectArrival("the largest packet", d.withDF(model.MinMTU6), b)
	s.expectICMPError("a larger one", d.withDF(model.MinMTU6+1), tooLargeAt(red.first.address(1), model.MinMTU6), b)
}

func externalRouting6(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.otherTenant(l)
	open, closed := s.addVM("open", red.first, w1, 11), s.addVM("closed", red.second, w2, 12, inGroups(egressOnly))
	other, member := s.addVM("blue", blue.first, w1, 11), s.addVM("member", red.second, w1, 13)
	vip, machine := s.balancerOf(red.second, member), s.addExternalMachine()
	s.expectNoWarning("routeExternal6", s.routeExternal6(red))
	s.ip(machine, "route", "add", red.first.prefix(), "via", ipv6Of(red.snat).String())
	s.settle()
	for _, vm := range (hosts{open, closed}) {
		s.expectConnection(vm, internetIP6, s.ext, vm.ip)
		s.expectConnection(vm.v4, internetIP, s.ext.v4, red.snat)
	}
	s.expectReach(s.ext, open)
	s.expectReach(open, machine)
	s.expectNoConnection(s.ext, closed.ip)
	s.expectConnection(s.ext, vip, member, s.ext.ip)
	s.must(probe.Ping(s.within(timeout), s.ext.NS, ipv6Of(red.snat)))

	inbound := s.fromOutside(red.snat)
	inbound.to.ip = open.ip
	s.expectICMPError("hop limit 1", inbound.withTTL(1), ttlExceededAt(ipv6Of(red.snat)), open)
	s.expectICMPError("too large", inbound.withDF(1401), tooLargeAt(open.ip, 1400), open)
	s.expectDrop("in with an internal source", s.ext.udpAs(endpoint{s.ext.mac, closed.ip}, inbound.to), open)

	blue.routed6 = true
	s.expectWarning("a prefix that is taken", s.updateRouter(blue, nil), red.name)
	s.settle()
	s.expectArrival("to the prefix", inbound, open, other)
	s.expectDrop("from the same prefix of another tenant", other.udpTo(endpoint{blue.mac, internetIP6}), s.ext)
}

func staticRoutes6(s *site, l layoutPair) {
	const wide, narrow = "2001:db8:77::/48", "2001:db8:77:1::/64"
	inWide, inNarrow := netip.MustParseAddr("2001:db8:77::5"), netip.MustParseAddr("2001:db8:77:1::5")
	red, blue := s.addMixedTenant("red", l), s.otherTenant(l)
	client, hop, stranger := s.addVM("client", red.first, w1, 11), s.addVM("hop", red.second, w2, 21, allowed(wide)), s.addVM("blue", blue.first, w1, 11)
	machine := s.addExternalMachine()
	s.addBehind(hop, inWide, inNarrow)
	s.addBehind(machine, inNarrow)
	s.ip(machine, "route", "add", red.first.prefix(), "via", ipv6Of(red.snat).String())
	s.routeExternal6(red)
	s.expectWarning("a prefix that is not routed", s.putRoutes(red, staticRoute(wide, hop.ip), staticRoute(narrow, machine.ip)).warnings, wide)
	s.settle()
	s.expectConnection(client, inWide, hop, client.ip)
	s.expectConnection(client, inNarrow, machine, client.ip)
	s.expectDrop("from another tenant", stranger.udpTo(endpoint{blue.mac, inWide}), hop)
	s.setRoutes(red, staticRoute("::/0", hop.ip))
	s.expectArrival("by a default route", s.newDatagram(client, endpoint{red.mac, internetIP6}), hop, s.ext)
	s.expectConnection(client.v4, internetIP, s.ext.v4, red.snat)
}

// balancer6 lists members by their IPv4 addresses. Each family has its own health.
func balancer6(s *site, l layoutPair) {
	const checkedPort = 8080
	b := s.newBalancer("red", l)
	clients := hosts{s.addVM("client", b.clients, w1, 11), s.addVM("client", b.members, w1, 12)}
	only4, only6 := s.addMember(b, w1, 21), s.addMember(b, w2, 22)
	for _, m := range (hosts{only4.v4, only6}) {
		harness.ServeTCP(s.t, m.NS, netip.AddrPortFrom(m.ip, checkedPort))
	}
	b.body["healthCheck"] = refusalCheck(checkedPort)
	s.setMembers(b, only4.v4, only6.v4)
	for vip, member := range map[netip.Addr]*host{b.vip: only6, b.members.address4(200): only4.v4} {
		s.eventually("only the member that passes the check gets connections to "+vip.String(), func() error {
			for i := range 16 {
				seen, err := probe.AskTCP(s.within(timeout), clients[i%2].NS, 0, netip.AddrPortFrom(vip, tcpPort))
				if err != nil || !slices.Contains(member.service.Peers(), seen) {
					return errors.Join(err, fmt.Errorf("%s does not get connection %d", member.name, i))
				}
			}
			return nil
		})
	}
	s.must(probe.AskUDP(s.within(timeout), clients[0].NS, 0, b.at(udpPort)))
	s.must(probe.Ping(s.within(timeout), clients[1].NS, b.vip))
}

func virtualAddress6(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	virtual := red.first.address(100)
	a, b := s.addVM("a", red.first, w1, 11, allowed(hostPrefix(virtual))), s.addVM("b", red.first, w2, 12, allowed(hostPrefix(virtual)))
	clients := hosts{s.addVM("peer", red.first, w1, 13), s.addVM("peer", red.first, w2, 14), s.addVM("routed", red.second, w1, 21), s.ext}
	s.routeExternal6(red)
	s.settle()
	for _, owner := range (hosts{b, a, b}) {
		s.addAddress(owner, virtual)
		source := endpoint{owner.mac, virtual}
		if owner == a { // as MetalLB does in a guest with stable privacy addresses
			source.ip = netip.MustParseAddr("fe80::1234:5678:9abc:def0")
		}
		s.expectDelivery("the advertisement", owner.advertise(source, endpoint{owner.mac, virtual}), clients[:2], nil)
		s.expectDrop("that of a neighbour's address", owner.advertise(source, endpoint{owner.mac, clients[0].ip}), clients[1])
		s.expectDrop("the advertisement of a VM that is not allowed the address", clients[0].gratuitousARP(virtual), a, b)
		for _, c := range clients {
			s.expectConnection(c, virtual, owner, c.ip)
		}
		s.ip(owner, "addr", "del", hostPrefix(virtual), "dev", "eth0")
	}
}

// optInToIPv6 starts with objects as an earlier release stored them.
func optInToIPv6(s *site, l layoutPair) {
	n := s.addNetwork("red", l.first, firstSubnet, object{"cidr6": nil, "gatewayIp6": nil})
	group := s.addGroup(s.newName("stored"), object{"direction": "ingress"}, object{"direction": "egress"})
	a, b := s.addVM("a", n, w1, 11), s.addVM("b", n, w2, 12)
	stored := s.addVM("stored", n, w2, 13, inGroups(group))
	s.settle()
	s.expectDrop("without cidr6", a.udpTo(b.endpoint()), b)

	n.body["cidr6"] = n.prefix()
	s.write(http.MethodPut, server.ObjectPath("network", n.id), n.body)
	s.settle()
	s.expectReach(a, b)
	s.expectReach(a.v4, stored.v4)
	s.expectDrop("to a group without IPv6 rules", a.udpTo(stored.endpoint()), stored)
	s.expectDrop("from it", stored.udpTo(a.endpoint()), a)
}

func onlyFromDualStack(s *site, l layoutPair) {
	older, newer := s.addNetwork("red", l.first, firstSubnet, object{"cidr6": nil, "gatewayIp6": nil}), s.addNetwork("red", l.second, secondSubnet)
	red := &tenant{s.addRouter("red", s.newMAC(), older, newer), older, newer}
	machine, hop := s.addMachine("lan", lab.SegmentProvider, older.address4(2)), s.addVM("hop", newer, w1, 21, allowed("::/0"))
	s.setRoutes(red, staticRoute("::/0", hop.ip), staticRoute("0.0.0.0/0", hop.v4.ip))
	s.expectDelivery("IPv4", machine.v4.udpTo(endpoint{red.mac, internetIP}), hosts{hop}, nil)
	s.expectDrop("IPv6", machine.udpTo(endpoint{red.mac, internetIP6}), hop)
}

// expectGatewayResolved has a VM forget its neighbours, and connect through its gateway.
func (s *site) expectGatewayResolved(from, to *host) {
	s.t.Helper()
	s.ip(from, "-6", "neigh", "flush", "dev", "eth0")
	s.expectReach(from, to)
	if neighbours := s.output(from, "ip", "-6", "neigh"); !strings.Contains(neighbours, " router ") {
		s.t.Errorf("%s knows no router:\n%s", from.name, neighbours)
	}
}

func solicitationsWithoutServer(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	a, b := s.addVM("a", red.first, w1, 11), s.addVM("b", red.second, w2, 21)
	s.settle()
	s.must(s.Signal(syscall.SIGSTOP))
	defer func() { s.must(s.Signal(syscall.SIGCONT)) }()
	s.expectGatewayResolved(a, b)
}

func solicitationsByServer(s *site, l layoutPair) {
	for _, name := range s.Nodes() {
		node := s.Node(name)
		restore := sync.OnceFunc(func() { s.must(node.Vsctl(s.ctx, "clear", "bridge", lab.BrInt, "flow_tables")) })
		s.t.Cleanup(restore)
		s.must(node.Vsctl(s.ctx, "--", "--id=@full", "create", "Flow_Table", "flow_limit=0", "overflow_policy=refuse",
			"--", "set", "bridge", lab.BrInt, fmt.Sprintf("flow_tables:%d=@full", flow.TableAdvertise)))
	}
	red := s.addMixedTenant("red", l)
	a, b := s.addVM("a", red.first, w1, 11), s.addVM("b", red.second, w2, 21)
	s.expectGatewayResolved(a, b)
}

// failover6 moves a router under open connections.
func failover6(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vms, member := hosts{s.addVM("a", red.first, w1, 11), s.addVM("b", red.first, w2, 12)}, s.addVM("member", red.second, w2, 21)
	name := s.newName("lb")
	body := object{"name": name, "networkId": red.second.id, "members": []netip.Addr{member.ip}, "rules": []object{workloadRule()}}
	maps.Copy(body, red.second.vipFields(200))
	s.create("loadbalancer", name, body)
	vip := netip.AddrPortFrom(red.second.address(200), balancedWorkloadPort)
	s.routeExternal6(red)
	s.settle()
	move := func() {
		from := s.gatewayOf(red.router)
		s.drain(from)
		s.expectGateway(red.router, map[string]string{w1: w2, w2: w1}[from])
		s.write(http.MethodPost, "/kvnet/v1/gateways/"+from+"/undrain", nil)
		s.settle()
	}
	s.expectSurvival(vms, netip.AddrPortFrom(internetIP6, workloadPort), s.ext, move)
	s.expectSurvival(append(hosts{s.ext}, vms...), vip, member, move)
}
