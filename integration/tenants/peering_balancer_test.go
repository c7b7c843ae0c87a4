package tenants

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// peeredBalancer is a hub's load balancer whose clients are in the first network of a peer.
type peeredBalancer struct {
	*balancer
	spoke *testsite.Tenant
}

func (s *site) newPeeredBalancer(prefix string, l layoutPair) peeredBalancer {
	s.T.Helper()
	b := peeredBalancer{s.newBalancer(prefix, l), s.addTenantIn(prefix+"s", l, spokeSubnets)}
	b.clients = b.spoke.First
	s.peer(b.Tenant, b.spoke)
	return b
}

type peeredBalancerCase struct {
	name string
	test func(*site, peeredBalancer)
}

// asForOwnClients runs a case that is written for the clients of the load balancer's router.
func asForOwnClients(test func(*site, *balancer)) func(*site, peeredBalancer) {
	return func(s *site, b peeredBalancer) { test(s, b.balancer) }
}

var peeredBalancerCases = []peeredBalancerCase{
	{"packets cross one tunnel at most", peeredVIPPackets},
	{"source ranges and security groups hold", asForOwnClients(balancedAccess)},
	{"connections follow their member's state", asForOwnClients(balancedMembers)},
	{"a hub without VMs refuses its clients", peeredVIPWithoutVMs},
	{"a peer may list the VIP alone", peerListsVIP},
	{"either side ends running connections", peeredVIPWithdrawal},
	{"there is no transit", peeredVIPTransit},
	{"connections survive the member's migration", asForOwnClients(balancedMemberMigrates)},
	{"connections survive the client's migration", asForOwnClients(balancedClientMigrates)},
	{"connections survive the migration of both ends", peeredEndsMigrate},
	{"direct connections survive the member's migration", asForOwnClients(directMemberMigrates)},
	{"two virtual addresses of one port are two members", asForOwnClients(balancedVirtualAddresses)},
	{"a migrating client keeps its affinity", asForOwnClients(balancedAffinity)},
	{"a stale translation does not capture a new connection", asForOwnClients(balancedStaleEntry)},
}

func (s *site) runPeeredBalancerCase(c peeredBalancerCase) {
	s.runPeeringCase(c.name, true, func(s *site, l layoutPair) { c.test(s, s.newPeeredBalancer("hub", l)) })
}

func TestBalancingForPeers(t *testing.T) {
	t.Parallel()
	testenv.Split(peeredBalancerCases, func() *site { return newRouterSite(t) }, (*site).runPeeredBalancerCase)
}

func TestBalancingForPeersOverIPv6(t *testing.T) {
	t.Parallel()
	cases := append(slices.Clip(peeredBalancerCases), peeredBalancerCase{"a team that routes IPv6 reaches the public VIP", peeredPublicVIP})
	testenv.Split(cases, func() *site { return newRouterSite(t).overIPv6() }, (*site).runPeeredBalancerCase)
}

func TestBalancingForPeersOnCombinedNode(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	build := func() *site { return newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}) }
	testenv.Split(peeredBalancerCases, build, (*site).runPeeredBalancerCase)
}

// request returns a datagram of a peer's client for a port of the VIP at which no member listens.
func (s *site) request(b peeredBalancer, client *host) testsite.Datagram {
	d := s.NewDatagram(client, endpoint{MAC: b.spoke.MAC, IP: b.vip})
	d.DstPort = closedPort
	return d
}

// peeredVIPPackets has two pairs of peers with the same addresses on the same workers.
func peeredVIPPackets(s *site, red peeredBalancer) {
	blue := s.newPeeredBalancer("blue", red.layout)
	member, blueMember := s.addMember(red.balancer, w2, 21), s.addMember(blue.balancer, w2, 21)
	clients := hosts{s.AddVM("far", red.clients, w1, 11), s.AddVM("near", red.clients, w2, 12)}
	blueClient := s.AddVM("blue", blue.clients, w1, 11)
	red.withTargetPorts()
	blue.withTargetPorts()
	s.setMembers(red.balancer, member)
	s.setMembers(blue.balancer, blueMember)

	tunnels := s.watchTunnels()
	for _, client := range clients {
		s.expectBalanced(red.balancer, client, member)
		s.expectLiveTrace(client, red.at(otherTCPPort))

		d := s.request(red, client)
		request := s.expectArrival("request of "+client.Name, d, member, blueMember)
		s.expectDirectPath("request of "+client.Name, tunnels, request, client, member)
		s.expectICMPError("the member's error", d, portUnreachableAt(red.vip))
		response := request.response(member)
		reply := s.expectArrival("reply to "+client.Name, response, client, blueClient)
		s.expectDirectPath("reply to "+client.Name, tunnels, reply, member, client)
		if !slices.Equal(reply.ip.SrcIP, red.vip.AsSlice()) || !slices.Equal(reply.ethernet.SrcMAC, red.spoke.MAC) {
			s.T.Errorf("the reply to %s is from %s at %s", client.Name, reply.ip.SrcIP, reply.ethernet.SrcMAC)
		}
		s.expectICMPError("the client's error", response, portUnreachableAt(client.Addr))
		s.ExpectDrop("to a port that is not served", client.UDPTo(endpoint{MAC: red.spoke.MAC, IP: red.vip}), member, blueMember)

		d.To.MAC = red.MAC
		s.ExpectDrop("straight to the hub's MAC", d.Send, member, blueMember)
	}

	held := []*probe.Connection{s.hold(clients[0], 20000, red.at(otherTCPPort)), s.hold(blueClient, 20000, blue.at(otherTCPPort))}
	for i, m := range (hosts{member, blueMember}) {
		s.memberOf(held[i], m)
		s.NoError(held[i].Echo("ping", timeout))
	}
	s.ExpectDrop("to another tenant's router", s.request(red, blueClient).Send, member, blueMember)
}

func peeredVIPWithoutVMs(s *site, b peeredBalancer) {
	client := s.AddVM("client", b.clients, w1, 11)
	s.setMembers(b.balancer)
	if _, err := probe.OpenTCP(s.Within(timeout), client.NS, b.at(testsite.TCPPort)); !errors.Is(err, syscall.ECONNREFUSED) {
		s.T.Errorf("TCP: %v, want a refusal", err)
	}
	s.expectICMPError("UDP", s.request(b, client), portUnreachableAt(b.vip))
}

// listing returns the spoke's entry for the hub with only some addresses.
func (b peeredBalancer) listing(addresses ...netip.Addr) object {
	var cidrs []string
	for _, ip := range addresses {
		cidrs = append(cidrs, testsite.HostPrefix(ip))
	}
	entry := entryFor(b.Tenant)
	entry["cidrs"] = cidrs
	return entry
}

func peerListsVIP(s *site, b peeredBalancer) {
	member := s.addMember(b.balancer, w2, 21)
	b.withTargetPorts()
	s.setPeerings(b.spoke, b.listing(b.vip))
	clients := hosts{s.AddVM("far", b.clients, w1, 11), s.AddVM("near", b.clients, w2, 12)}
	s.setMembers(b.balancer, member)
	for _, client := range clients {
		s.expectBalanced(b.balancer, client, member)
		s.ExpectDrop("to the member itself", client.UDPTo(endpoint{MAC: b.spoke.MAC, IP: member.Addr}), member)
		s.ExpectDrop("from the member itself", member.UDPTo(endpoint{MAC: b.MAC, IP: client.Addr}), client)
	}
}

func peeredVIPWithdrawal(s *site, b peeredBalancer) {
	member := s.addMember(b.balancer, w2, 21)
	clients := hosts{s.AddVM("far", b.clients, w1, 11), s.AddVM("near", b.clients, w2, 12)}
	s.setMembers(b.balancer, member)
	otherKey := entryFor(b.Tenant)
	otherKey["key"] = "another key"
	for _, way := range []struct {
		name     string
		withdraw func()
	}{
		{"the spoke lists only the member", func() { s.setPeerings(b.spoke, b.listing(member.Addr)) }},
		{"the spoke changes its key", func() { s.setPeerings(b.spoke, otherKey) }},
		{"the spoke removes its entry", func() { s.setPeerings(b.spoke) }},
		{"the hub removes its entry", func() { s.setPeerings(b.Tenant) }},
	} {
		s.peer(b.Tenant, b.spoke)
		var held []*probe.Connection
		var datagrams []testsite.Datagram
		for _, client := range clients {
			held = append(held, s.hold(client, 0, b.at(testsite.TCPPort)))
			request := s.request(b, client)
			response := s.expectArrival("a request", request, member).response(member)
			s.expectArrival("its response", response, client)
			datagrams = append(datagrams, request, response)
		}
		way.withdraw()
		s.Settle()
		s.ExpectDrop("data of open connections after "+way.name, func(payload []byte) error {
			member.Service.Say(string(payload))
			var errs []error
			for _, d := range datagrams {
				errs = append(errs, d.Send(payload))
			}
			return errors.Join(errs...)
		}, append(clients, member)...)
		for _, c := range held {
			s.NoError(c.Reset())
		}
	}
}

func peeredVIPTransit(s *site, b peeredBalancer) {
	third := s.addTenantIn("third", b.layout, hubSubnets)
	member := s.addMember(b.balancer, w2, 21)
	client, stranger := s.AddVM("client", b.clients, w1, 11), s.AddVM("stranger", third.First, w1, 11)
	s.UpdatePort(client, object{"allowedAddresses": []string{testsite.HostPrefix(stranger.Addr)}})
	s.setPeerings(b.Tenant, entryFor(b.spoke, third.First.Address4(0)))
	s.setPeerings(b.spoke, entryFor(b.Tenant), entryFor(third))
	s.setPeerings(third, entryFor(b.spoke, b.members.Address4(0)))
	s.setMembers(b.balancer, member)

	s.ExpectReach(stranger, client)
	s.expectArrival("from the peer", s.request(b, client), member)
	d := s.request(b, stranger)
	d.To.MAC = third.MAC
	s.ExpectDrop("from the peer's peer", d.Send, member)
	forwarded := *client
	forwarded.Addr = stranger.Addr
	s.ExpectDrop("forwarded by the peer", s.request(b, &forwarded).Send, member)
}

// peeredPublicVIP also checks that the hub's gateway still drops the peer's sources.
func peeredPublicVIP(s *site, b peeredBalancer) {
	member, client := s.addMember(b.balancer, w2, 21), s.AddVM("client", b.clients, w1, 11)
	s.RouteExternal6(b.Tenant)
	s.RouteExternal6(b.spoke)
	s.peer(b.Tenant, b.spoke)
	b.withTargetPorts()
	s.setMembers(b.balancer, member)
	s.expectBalanced(b.balancer, client, member)
	s.ExpectDelivery("from the Internet", s.fromUpstreamAs(testsite.InternetIP6, b.at(closedPort)), hosts{member}, nil)
	s.ExpectDrop("from outside with the client's address", s.fromUpstreamAs(client.Addr, b.at(closedPort)), member)
}

// peeredEndsMigrate leaves no worker that knows the connection. Another member on the same worker gets its probes too.
func peeredEndsMigrate(s *site, b peeredBalancer) {
	client, member, later := s.addMobile(b.clients, w1, 11), s.addMobile(b.members, w1, 21), s.addMember(b.balancer, w2, 22)
	b.withWorkloadRule()
	s.setMembers(b.balancer, member.host)
	s.expectSurvival(hosts{client.host}, b.at(balancedWorkloadPort), member.host, func() {
		s.setMembers(b.balancer, later, member.host)
		s.migrate(client, otherWorker(client))
		s.migrate(member, otherWorker(member))
		s.setMembers(b.balancer, member.host)
	})
}

// TestPeersVIPCostsAsMuchAsOwn compares the recirculations and conntrack calls on each node.
func TestPeersVIPCostsAsMuchAsOwn(t *testing.T) {
	t.Parallel()
	s := newRouterSite(t)
	l := layoutPair{vxlan, geneveBrInt}
	own, peers := s.newBalancer("red", l), s.newPeeredBalancer("hub", l)
	costs := func(b *balancer) (all [][]stepCost) {
		s.setMembers(b, s.addMember(b, w2, 21, testsite.InGroups(testsite.IngressOnly)))
		for i, worker := range []string{w1, w2} {
			client := s.AddVM("client", b.clients, worker, 11+i, testsite.InGroups(testsite.EgressOnly))
			s.Settle()
			s.takeMegaflows()
			all = append(all, s.countRecirculations("from "+worker, &pathTrial{from: client, to: pathDestination{address: b.vip}}))
		}
		return all
	}
	want := costs(own)
	for i, steps := range costs(peers.balancer) {
		t.Logf("recirculations and conntrack calls on %v: %v", s.Nodes(), steps)
		if fmt.Sprint(steps) != fmt.Sprint(want[i]) || slices.Max(steps[0].conntrackCalls) == 0 {
			t.Errorf("from worker %d, a peer's VIP costs %v, and one of the same router %v", i+1, steps, want[i])
		}
	}
}
