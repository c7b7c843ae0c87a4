package tenants

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"kvnet/integration/internal/dnstest"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/southbound/flow"
)

type peeringCase struct {
	name string
	test func(*site, layoutPair)
	// usesGateway makes the short suite run it on a combined node too.
	usesGateway bool
}

// Each case checks both families. The isolation oracle has consent, narrow and wide cidrs, and forged sources.
var peeringCases = []peeringCase{
	{"a packet takes one hop, and no rule outlasts the entries", peeredHop, true},
	{"cidrs never follow the default route", listedPrefixesStayInside, true},
	{"VLAN networks are left out", func(s *site, l layoutPair) { providerNetworksAreNotPeered(s, layoutPair{l.first, vlan}) }, true},
	{"FLAT networks are left out", func(s *site, l layoutPair) { providerNetworksAreNotPeered(s, layoutPair{l.first, flat}) }, false},
	{"there is no transit", noTransit, false},
	{"groups and policies of both ends apply", peersAreFiltered, false},
	{"either side ends running connections", withdrawal, false},
	{"a member is reached directly and by its VIP", peeredMember, true},
	{"a host outside cannot pass for the peer", outsiderAsPeer, true},
	{"a DNS server in the peer has local names", nameServerInPeer, false},
	{"a virtual address follows its announcements", virtualAddressOfPeer, false},
	{"a peering survives a restart and a restore", restoredPeering, false},
}

var peeringLayouts = []layoutPair{{vxlan, geneveBrInt}, {vxlanOnBrInt, vxlanOnBrInt}, {gre, vxlan}}

func (s *site) runPeeringCase(name string, short bool, test func(*site, layoutPair)) {
	s.run(name, short, func(s *site) {
		for i, l := range drawn(s, peeringLayouts) {
			s.run(l.String(), i == 0, func(s *site) { test(s, l) })
		}
	})
}

func TestPeering(t *testing.T) {
	t.Parallel()
	s := newRouterSite(t).overIPv6()
	for _, c := range peeringCases {
		s.runPeeringCase(c.name, true, c.test)
	}
	// Last, so that the short suite need not wait for the gateway's return.
	s.runPeeringCase("routers need no gateway", true, peeringWithoutGateway)
}

func TestPeeringOnCombinedNode(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}).overIPv6()
	s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
	for _, c := range peeringCases {
		s.runPeeringCase(c.name, c.usesGateway, c.test)
	}
}

// routingRules returns the rules that the server wants, and those that the workers have in the tables of a peering.
func (s *site) routingRules() (rules []string) {
	s.T.Helper()
	wanted, err := testbed.Installed(s.Ctx, s.Server)
	s.NoError(err)
	for _, f := range wanted {
		rules = append(rules, fmt.Sprint(f))
	}
	for _, worker := range []string{w1, w2} {
		for _, table := range []uint8{flow.TableRouteDestination, flow.TableRoutePeer, flow.TableRoute, flow.TableArrival} {
			for line := range strings.Lines(s.DumpTable(worker, "br-tun", table)) {
				rules = append(rules, worker+line)
			}
		}
	}
	return rules
}

func missingFrom(all, wanted []string) []string {
	return slices.DeleteFunc(slices.Clone(wanted), func(rule string) bool { return slices.Contains(all, rule) })
}

func peeredHop(s *site, l layoutPair) {
	red, far := s.addPeers(l)
	hub := far.tenant
	near := s.addRoutedVM(hub, hub.Second, w1, 21)
	s.Settle()
	before := s.routingRules()
	s.peer(red.tenant, hub)

	tunnels := s.watchTunnels()
	for _, pair := range [][2]routedVM{{red, far}, {far, red}, {red, near}, {near, red}} {
		for _, f := range families {
			from, to := pair[0], pair[1]
			d := s.datagramTo(f, from, to.V4.Addr)
			what := fmt.Sprintf("from %s to %s", d.From.Addr, d.To.IP)
			a := s.expectArrival(what, d, to.host, s.Upstream)
			if a.ip.TTL != testsite.InitialTTL-1 || a.ip.SrcIP.String() != d.From.Addr.String() {
				s.T.Errorf("%s: it comes from %s with TTL %d", what, a.ip.SrcIP, a.ip.TTL)
			}
			s.expectDirectPath(what, tunnels, a, from.host, to.host)
			s.expectICMPError(what+" with TTL 1", d.WithTTL(1), ttlExceededAt(f.address(gatewayAddress(from))), to.host)
		}
	}
	s.expectPeered(red, far)
	s.expectPeered(red, near)

	s.setPeerings(red.tenant)
	s.setPeerings(hub)
	s.Settle()
	after := s.routingRules()
	if left, lost := missingFrom(before, after), missingFrom(after, before); len(left)+len(lost) > 0 {
		s.T.Errorf("without the entries, these rules are left: %q\nThese are lost: %q", left, lost)
	}
}

func gatewayAddress(vm routedVM) netip.Addr {
	return netip.PrefixFrom(vm.V4.Addr, 24).Masked().Addr().Next()
}

func listedPrefixesStayInside(s *site, l layoutPair) {
	private, peer := s.addPeers(l)
	red, hub := private.tenant, peer.tenant
	public := s.addRoutedVM(red, red.Second, w2, 21)
	s.floatingIPOf(red, public.V4)
	s.RouteExternal6(red)
	s.Settle()
	for _, vm := range []routedVM{private, public} {
		s.expectRouted("without an entry", vm, peer.V4.Addr, s.Upstream, peer.host)
	}
	expectDrops := func(why string, address netip.Addr) {
		s.T.Helper()
		s.expectUnrouted(why, private, address, peer.host, public.host)
		s.expectUnrouted(why+", with a floating IP", public, address, peer.host, private.host)
	}

	s.setPeerings(red, entryFor(hub))
	s.Settle()
	expectDrops("while the entry waits", peer.V4.Addr)

	s.peer(red, hub)
	s.expectPeered(public, peer)
	expectDrops("outside the peer's networks", netip.MustParseAddr("10.50.1.5"))
	expectDrops("an unused address", hub.First.Address4(99))

	// The router's own networks and longer routes win over a wide cidr, and a default route through a VM does not.
	wide := entryFor(hub)
	wide["cidrs"] = around(peer.V4.Addr, 8)
	var routes []object
	for _, f := range families {
		nexthop := f.host(public.host).Addr
		routes = append(routes, staticRoute(netip.PrefixFrom(nexthop, 0).Masked().String(), nexthop), staticRoute(testsite.HostPrefix(f.address(inWidePrefix)), nexthop))
	}
	s.UpdateRouter(red, object{"peerings": []object{wide}, "routes": routes})
	s.Settle()
	s.expectPeered(private, peer)
	s.expectPeered(private, public)
	s.expectRouted("by a longer route", private, inWidePrefix, public.host, s.Upstream)
	s.expectRouted("by the default route", private, internetIP, public.host, s.Upstream)
	s.expectUnrouted("beside the longer route", private, inNarrowPrefix, public.host)
}

func providerNetworksAreNotPeered(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	hub := s.addTenantIn("hub", layoutPair{l.first, l.first}, hubSubnets)
	overlay := s.addRoutedVM(red, red.First, w1, 11)
	provider := s.addRoutedVM(red, red.Second, w2, 21)
	peer := s.addRoutedVM(hub, hub.First, w2, 11)
	s.RouteExternal6(red)
	s.RouteExternal6(hub)
	s.peer(red, hub)
	s.expectPeered(overlay, peer)
	s.expectPeered(overlay, provider)
	s.waitForSNAT(provider, peer)
	s.expectApart("with a provider network", provider, peer)
}

func noTransit(s *site, l layoutPair) {
	red, hub := s.addPeers(l)
	other := s.addTenantIn("spoke", l, spokeSubnets)
	spoke := s.addRoutedVM(other, other.First, w1, 11)
	s.RouteExternal6(hub.tenant)
	s.UpdatePort(hub.host, object{"allowedAddresses": around(hub.V4.Addr, 8)})
	var routes []object
	for i, f := range families {
		routes = append(routes, staticRoute(around(inWidePrefix, 16)[i].String(), f.host(hub.host).Addr))
	}
	s.UpdateRouter(hub.tenant, object{"peerings": []object{entryFor(red.tenant), entryFor(other)}, "routes": routes})
	s.setPeerings(red.tenant, entryFor(hub.tenant, spoke.V4.Addr, inWidePrefix, internetIP))
	s.setPeerings(other, entryFor(hub.tenant, red.V4.Addr))
	s.Settle()

	s.expectPeered(red, hub)
	s.expectPeered(spoke, hub)
	s.expectApart("between two peers of a hub", red, spoke)
	s.expectUnrouted("behind the peer's static route", red, inWidePrefix, hub.host)
	s.expectUnrouted("behind the peer's gateway", red, internetIP, hub.host)
	for _, f := range families {
		for _, source := range []netip.Addr{spoke.V4.Addr, inWidePrefix} {
			from := endpoint{MAC: hub.MAC, IP: f.address(source)}
			s.ExpectDrop("forwarded from "+from.IP.String(), hub.UDPAs(from, s.datagramTo(f, hub, red.V4.Addr).To), red.host, s.Upstream)
		}
	}
}

func peersAreFiltered(s *site, l layoutPair) {
	client, server := s.addPeers(l)
	s.peer(client.tenant, server.tenant)
	addPeerGroup := func(direction string, peer routedVM) string {
		var rules []object
		for _, f := range families {
			r := peerRule(direction, f.host(peer.host).Addr)
			r["etherType"] = etherType(f.host(peer.host).Addr)
			rules = append(rules, r)
		}
		return s.AddGroup(s.NewName("peer"), rules...)
	}
	setGroups := func(ofClient, ofServer string) {
		s.UpdatePort(client.host, object{"securityGroups": []string{ofClient}})
		s.UpdatePort(server.host, object{"securityGroups": []string{ofServer}})
		s.Settle()
	}
	expectConnections := func() {
		s.T.Helper()
		for _, f := range families {
			s.ExpectReach(f.host(client.host), f.host(server.host))
		}
	}

	setGroups(addPeerGroup("egress", server), addPeerGroup("ingress", client))
	expectConnections()
	s.expectUnrouted("against the rules' direction", server, client.V4.Addr, client.host)
	setGroups(testsite.IngressOnly, testsite.AllowAll)
	s.expectUnrouted("without an egress rule", client, server.V4.Addr, server.host)
	members := s.NewName("members")
	s.AddGroup(members,
		object{"direction": "egress"}, object{"direction": "ingress", "remoteGroupId": members},
		object{"direction": "egress", "etherType": "IPv6"}, object{"direction": "ingress", "remoteGroupId": members, "etherType": "IPv6"})
	setGroups(members, members)
	s.expectApart("between members of a remote group", client, server)

	setGroups(testsite.AllowAll, testsite.AllowAll)
	expectDeny := func(direction string, vm routedVM) {
		s.T.Helper()
		policy := s.addPolicy("Deny", 10, hosts{vm.host}, object{"direction": direction})
		s.Settle()
		s.expectUnrouted("against a Deny of "+direction, client, server.V4.Addr, server.host)
		s.deletePolicy(policy)
		expectConnections()
	}
	expectDeny("egress", client)
	expectDeny("ingress", server)
}

func withdrawal(s *site, l layoutPair) {
	red, far := s.addPeers(l)
	hub := far.tenant
	near := s.addRoutedVM(hub, hub.Second, w1, 21)
	otherKey := entryFor(hub)
	otherKey["key"] = "another key"
	for _, way := range []struct {
		name     string
		withdraw func()
	}{
		{"red removes its entry", func() { s.setPeerings(red.tenant) }},
		{"the hub removes its entry", func() { s.setPeerings(hub) }},
		{"red changes its key", func() { s.setPeerings(red.tenant, otherKey) }},
	} {
		s.peer(red.tenant, hub)
		s.holdConnections(red, far)()
		s.holdConnections(red, near)()
		way.withdraw()
		s.Settle()
		s.ExpectDrop("data of open connections after "+way.name, func(payload []byte) error {
			for _, vm := range []routedVM{red, far, near} {
				vm.Service.Say(string(payload))
				vm.V4.Service.Say(string(payload))
			}
			return nil
		}, red.host, far.host, near.host)
	}
}

// Only the kernel's conntrack refuses a reset after it has seen one direction of the connection.
func peeredMember(s *site, l layoutPair) {
	far, member := s.addPeers(l)
	red, hub := far.tenant, member.tenant
	near := s.addRoutedVM(red, red.Second, w2, 21)
	local := s.addRoutedVM(hub, hub.Second, w1, 21)
	s.UpdatePort(member.host, object{"securityGroups": []string{testsite.IngressOnly}})
	s.balancerOf(hub.First, member.V4)
	vip := hub.First.Address4(200)
	s.RouteExternal6(red)
	s.RouteExternal6(hub)
	s.peer(red, hub)

	for _, f := range families {
		server := f.host(member.host)
		s.ExpectConnection(f.host(local.host), f.address(vip), server, f.host(local.host).Addr)
		for _, client := range []routedVM{far, near} {
			for _, end := range connectionEnds {
				for _, to := range []netip.Addr{server.Addr, f.address(vip)} {
					c := s.openFrom(f.host(client.host), 0, to)
					if err := end.end(s.Within(timeout), c, server.Service); err != nil {
						s.T.Errorf("%s of the connection from %s to %s: %v", end.name, c.Seen, to, err)
					}
				}
			}
		}
	}
}

func outsiderAsPeer(s *site, l layoutPair) {
	local, peer := s.addPeers(l)
	red := local.tenant
	member := s.addRoutedVM(red, red.Second, w2, 21)
	s.balancerOf(red.Second, member.V4)
	vip := red.Second.Address4(200)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", vip)
	entrances := []struct {
		address netip.Addr
		vm      routedVM
	}{
		{s.floatingIPOf(red, local.V4), local}, {s.floatingIPOf(red, member.V4), member}, {floatingVIP, member},
		{local.Addr, local}, {member.Addr, member}, {testsite.IPv6Of(vip), member},
	}
	s.RouteExternal6(red)
	s.peer(red, peer.tenant)
	s.expectPeered(local, peer)

	for _, e := range entrances {
		f := family{e.address.Is6()}
		to := netip.AddrPortFrom(e.address, testsite.UDPPort)
		s.ExpectDelivery(fmt.Sprint("from the Internet to ", to), s.fromUpstreamAs(f.address(internetIP), to), hosts{e.vm.host}, nil)
		s.ExpectDrop(fmt.Sprint("with the peer's address to ", to), s.fromUpstreamAs(f.host(peer.host).Addr, to), e.vm.host)
	}
}

// fromUpstreamAs returns a sender in the upstream router with any source address.
func (s *site) fromUpstreamAs(source netip.Addr, to netip.AddrPort) testsite.Sender {
	s.T.Helper()
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var optionErr error
		err := c.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_TRANSPARENT, 1) })
		return errors.Join(err, optionErr)
	}}
	var conn net.PacketConn
	s.NoError(s.Upstream.Do(func() (err error) {
		conn, err = config.ListenPacket(s.Ctx, "udp", netip.AddrPortFrom(source, 0).String())
		return err
	}))
	s.T.Cleanup(func() { _ = conn.Close() })
	return func(payload []byte) error {
		_, err := conn.WriteTo(payload, net.UDPAddrFromAddrPort(to))
		return err
	}
}

// isolate leaves a router only its first network and one peering.
func (s *site) isolate(t, peer *testsite.Tenant) {
	s.T.Helper()
	s.Update("router", t.Name, object{"name": t.Name, "mac": t.MAC.String(), "internal": []string{t.First.ID}, "peerings": []object{entryFor(peer)}})
}

func nameServerInPeer(s *site, l layoutPair) {
	client, server := s.addPeers(l)
	red, hub := client.tenant, server.tenant
	s.isolate(red, hub) // the peering is the only path to any server
	s.isolate(hub, red)
	s.updateNetwork(hub.First, object{"dnsDomain": "internal"})
	s.updateNetwork(red.First, object{"dnsDomain": "internal", "dnses": []netip.Addr{server.V4.Addr, server.Addr}})
	s.Settle()
	for _, f := range families {
		at := f.host(server.host).Addr
		dnstest.Serve(s.T, server.NS, at, "registry.internal A 192.0.2.81")
		s.expectNameAt(client.host, at, client.Name+".internal", dns.TypeA, client.V4.Addr.String()) // so kvnet sees the queries that follow
		s.expectNameAt(client.host, at, "registry.internal", dns.TypeA, "192.0.2.81")
		s.expectNameAt(client.host, at, server.Name+".internal", dns.TypeA, dnstest.NXDomain)
	}
}

func virtualAddressOfPeer(s *site, l layoutPair) {
	client, far := s.addPeers(l)
	hub := far.tenant
	near := s.addRoutedVM(hub, hub.First, w1, 12)
	virtual := hub.First.Address4(100)
	for _, vm := range []routedVM{far, near} {
		s.UpdatePort(vm.host, object{"allowedAddresses": []string{testsite.HostPrefix(virtual), testsite.HostPrefix(testsite.IPv6Of(virtual))}})
	}
	s.peer(client.tenant, hub)
	s.expectUnrouted("before any announcement", client, virtual, far.host, near.host)

	for _, holder := range []routedVM{far, near} {
		for _, f := range families {
			address := f.address(virtual)
			s.AddAddress(holder.host, address)
			s.NoError(holder.GratuitousARP(address)(nil))
			s.expectArrival("after the announcement of "+holder.Name, s.datagramTo(f, client, virtual), holder.host)
			s.Settle()
			s.ExpectConnection(f.host(client.host), address, f.host(holder.host), f.host(client.host).Addr)
			s.RunIP(holder.host, "address", "del", testsite.HostPrefix(address), "dev", "eth0")
		}
	}
}

func restoredPeering(s *site, l layoutPair) {
	red, hub := s.addPeers(l)
	s.peer(red.tenant, hub.tenant)
	expectAlive := s.holdConnections(red, hub)
	s.NoError(s.Stop())
	expectAlive()
	s.NoError(s.Start(s.Ctx))
	s.WaitHealthy(s.Ctx)
	s.Settle()
	expectAlive()

	restore := s.BackUp()
	s.setPeerings(hub.tenant)
	s.Settle()
	s.expectUnrouted("after the withdrawal", red, hub.V4.Addr, hub.host)
	restore() // it revives the backup's consent
	s.WaitHealthy(s.Ctx)
	s.expectPeered(red, hub)
	expectAlive()
}

func peeringWithoutGateway(s *site, l layoutPair) {
	red, hub := s.addPeers(l)
	s.isolate(red.tenant, hub.tenant)
	s.isolate(hub.tenant, red.tenant)
	s.Settle()
	expectAlive := s.holdConnections(red, hub)
	expectPeering := func() {
		s.T.Helper()
		s.RunIP(red.host, "neigh", "flush", "all")
		s.RunIP(hub.host, "neigh", "flush", "all")
		expectAlive()
		s.expectPeered(red, hub)
	}
	s.withoutGateway(red.tenant.Router, expectPeering, func() {
		s.expectPeered(red, s.addRoutedVM(hub.tenant, hub.tenant.First, w1, 12))
		expectPeering()
	})
}
