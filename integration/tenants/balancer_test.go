package tenants

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
)

// The load balancers of these tests also forward these ports to tcpPort and udpPort, and serve closedPort.
const (
	otherTCPPort = 80
	otherUDPPort = 53
	closedPort   = 5001
)

// TestBalancingOnWorkers runs each case with clients in another network and in that of the members. The short
// suite runs the first layout of each.
func TestBalancingOnWorkers(t *testing.T) {
	t.Parallel()
	runBalancerCases(func() *site { return newRouterSite(t) },
		balancerCase{"a gateway without tunnels marks no member DOWN", balancedWithoutTunnels},
		balancerCase{"new connections need no gateway", balancedWithoutGateway})
}

// TestBalancingOnCombinedNode has the router on w1, beside clients and members.
func TestBalancingOnCombinedNode(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	runBalancerCases(func() *site { return newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}) })
}

type balancerCase struct {
	name string
	test func(*site, *balancer)
}

func runBalancerCases(build func() *site, last ...balancerCase) {
	cases := append([]balancerCase{
		{"packets cross one tunnel at most", balancedPackets},
		{"source ranges and security groups hold", balancedAccess},
		{"connections follow their member's state", balancedMembers},
		{"a member is a client too", memberAsClient},
		{"a newer load balancer takes no port of the VIP", newerBalancerWaits},
		{"two virtual addresses of one port are two members", balancedVirtualAddresses},
		{"connections survive the member's migration", balancedMemberMigrates},
		{"connections survive the client's migration", balancedClientMigrates},
		{"direct connections survive the member's migration", directMemberMigrates},
		{"resets reach a member by each path", resetsReachMember},
		{"a migrating client keeps its affinity", balancedAffinity},
		{"a stale translation does not capture a new connection", balancedStaleEntry},
	}, last...)
	testenv.Split(cases, build, func(s *site, c balancerCase) {
		s.run(c.name, true, func(s *site) {
			for i, l := range drawn(s, []layoutPair{{vxlan, geneveBrInt}, {vxlanOnBrInt, vxlanOnBrInt}, {geneveBrInt, gre}}) {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, s.newBalancer("red", l)) })
			}
			for i, l := range drawn(s, []layout{vxlanOnBrInt, vxlan}) {
				s.run("within "+l.String(), i == 0, func(s *site) { c.test(s, s.newBalancer("red", layoutPair{first: l})) })
			}
		})
	})
}

// balancer is a tenant with a load balancer, which exists once it has been written.
type balancer struct {
	*testsite.Tenant
	layout           layoutPair
	clients, members *testsite.Network
	vip              netip.Addr
	body             object
	written          bool
}

// newBalancer has clients in the first network and members in the second. Without a second layout they share the
// router's only network, and the load balancer preserves the clients' addresses.
func (s *site) newBalancer(prefix string, l layoutPair) *balancer {
	s.T.Helper()
	var t *testsite.Tenant
	if l.second == (layout{}) {
		n := s.AddNetwork(prefix, l.first, testsite.FirstSubnet)
		t = &testsite.Tenant{Router: s.AddRouter(prefix, s.NewMAC(), n), First: n, Second: n}
	} else {
		t = s.addMixedTenant(prefix, l)
	}
	b := &balancer{Tenant: t, layout: l, clients: t.First, members: t.Second, vip: t.Second.Address(200)}
	rule := func(protocol string, port, target int) object {
		return object{"protocol": protocol, "portRangeMin": port, "portRangeMax": port, "targetPort": target}
	}
	b.body = object{"name": s.NewName("lb"), "networkId": b.members.ID, "rules": []object{
		rule("TCP", testsite.TCPPort, testsite.TCPPort), rule("UDP", testsite.UDPPort, testsite.UDPPort), rule("UDP", closedPort, closedPort), {"protocol": "ICMP"},
	}}
	maps.Copy(b.body, b.members.VIPFields(200))
	if b.clients == b.members {
		b.body["preserveClientAddress"] = true
	}
	return b
}

// withTargetPorts makes the load balancer serve otherTCPPort and otherUDPPort in place of the members' ports.
func (b *balancer) withTargetPorts() {
	rules, _ := b.body["rules"].([]object)
	for i, port := range []int{otherTCPPort, otherUDPPort} {
		rules[i]["portRangeMin"], rules[i]["portRangeMax"] = port, port
	}
}

func (b *balancer) at(port uint16) netip.AddrPort { return netip.AddrPortFrom(b.vip, port) }

// writeBalancer sets fields of the load balancer, and waits for its rules.
func (s *site) writeBalancer(b *balancer, fields object) {
	s.T.Helper()
	maps.Copy(b.body, fields)
	if name := fmt.Sprint(b.body["name"]); b.written {
		s.Update("loadbalancer", name, b.body)
	} else {
		// Some cases close a member's other ports on purpose, or quarantine it.
		isClosedPort := func(warning string) bool {
			return strings.Contains(warning, "members' security groups allow no") || strings.Contains(warning, "denies a member's target port")
		}
		s.ExpectNoWarning("the load balancer", slices.DeleteFunc(s.Add("loadbalancer", name, b.body), isClosedPort))
	}
	b.written = true
	s.Settle()
}

func (s *site) setMembers(b *balancer, members ...*host) {
	s.T.Helper()
	addresses := []netip.Addr{}
	for _, m := range members {
		addresses = append(addresses, m.Addr)
	}
	s.writeBalancer(b, object{"members": addresses})
}

// addMember adds a VM that also echoes UDP.
func (s *site) addMember(b *balancer, worker string, last int, options ...testsite.VMOption) *host {
	s.T.Helper()
	m := s.AddVM("member", b.members, worker, last, options...)
	harness.ServeUDP(s.T, m.NS, netip.AddrPortFrom(m.Addr, testsite.UDPPort))
	return m
}

// hold opens a connection to any port.
func (s *site) hold(client *host, port uint16, to netip.AddrPort) *probe.Connection {
	s.T.Helper()
	c, err := probe.OpenTCPFrom(s.Within(timeout), client.NS, port, to)
	s.NoError(err)
	s.T.Cleanup(func() { _ = c.Reset() }) // it may be closed already
	s.NoError(c.Echo("ping", timeout))
	return c
}

// memberOf returns the host that has accepted a connection.
func (s *site) memberOf(c *probe.Connection, members ...*host) *host {
	s.T.Helper()
	i := slices.IndexFunc(members, func(m *host) bool { return slices.Contains(m.Service.Peers(), c.Seen) })
	if i < 0 {
		s.T.Fatalf("no member has the connection from %s", c.Seen)
	}
	return members[i]
}

// expectBalanced checks that each protocol works with target ports, and that the member sees the client's address.
func (s *site) expectBalanced(b *balancer, client, member *host) {
	s.T.Helper()
	c := s.hold(client, 0, b.at(otherTCPPort))
	if s.memberOf(c, member); c.Seen.Addr() != client.Addr {
		s.T.Errorf("%s sees %s as %s", member.Name, client.Name, c.Seen)
	}
	s.NoError(c.Echo(strings.Repeat("0123456789", 6000), timeout))
	s.NoError(c.Shutdown(s.Within(timeout)))
	lengths := []int{5, 2000} // in userspace, the first datagram must fit in one packet
	if ovs.InKernel() {
		lengths = lengths[1:]
	}
	s.NoError(probe.AskUDPAtLength(s.Within(timeout), client.NS, b.at(otherUDPPort), lengths...))
	s.NoError(probe.Ping(s.Within(timeout), client.NS, b.vip))
}

func balancedPackets(s *site, red *balancer) {
	blue := s.newBalancer("blue", red.layout)
	member, blueMember := s.addMember(red, w2, 21), s.addMember(blue, w2, 22)
	clients := hosts{s.AddVM("far", red.clients, w1, 11), s.AddVM("near", red.clients, w2, 12)}
	blueClient := s.AddVM("blue", blue.clients, w1, 11)
	red.withTargetPorts()
	blue.withTargetPorts()
	s.setMembers(red, member)
	s.setMembers(blue, blueMember)

	tunnels := s.watchTunnels()
	expectOnePath := func(what string, a arrival, from, to *host) {
		s.T.Helper()
		crossed, want := 0, 1
		if from.Worker == to.Worker {
			want = 0
		}
		for _, t := range tunnels {
			crossed += len(t.Received(a.payload))
		}
		ttl := uint8(testsite.InitialTTL - 1)
		if from == member && red.clients == red.members { // no router is on the reply's path
			ttl = testsite.InitialTTL
		}
		if crossed != want || a.ip.TTL != ttl || !slices.Equal(a.ethernet.SrcMAC, red.MAC) {
			s.T.Errorf("%s: %d tunnels, TTL %d, from %s; want %d, %d, %s", what, crossed, a.ip.TTL, a.ethernet.SrcMAC, want, ttl, red.MAC)
		}
	}
	for _, client := range clients {
		s.expectBalanced(red, client, member)
		s.expectLiveTrace(client, red.at(otherTCPPort))

		d := s.NewDatagram(client, endpoint{MAC: red.MAC, IP: red.vip})
		d.DstPort = closedPort
		request := s.expectArrival("request of "+client.Name, d, member, blueMember)
		expectOnePath("request of "+client.Name, request, client, member)
		s.expectICMPError("the member's error", d, portUnreachableAt(red.vip))
		response := request.response(member)
		if red.clients == red.members {
			response.To.MAC = client.MAC
		}
		reply := s.expectArrival("reply to "+client.Name, response, client, blueClient)
		expectOnePath("reply to "+client.Name, reply, member, client)
		if !slices.Equal(reply.ip.SrcIP, red.vip.AsSlice()) || reply.udp.SrcPort != layers.UDPPort(closedPort) {
			s.T.Errorf("the reply to %s is from %s:%d", client.Name, reply.ip.SrcIP, reply.udp.SrcPort)
		}
		s.expectICMPError("the client's error", response, portUnreachableAt(client.Addr))
		s.expectICMPError("an expiring TTL", d.WithTTL(1), ttlExceededAt(red.clients.Address(1)), member)
		s.ExpectDrop("to a port that is not served", client.UDPTo(endpoint{MAC: red.MAC, IP: red.vip}), member, blueMember)
	}

	// Both tenants have the same addresses and ports on the same workers.
	held := []*probe.Connection{s.hold(clients[0], 20000, red.at(otherTCPPort)), s.hold(blueClient, 20000, blue.at(otherTCPPort))}
	for i, m := range (hosts{member, blueMember}) {
		s.memberOf(held[i], m)
		s.NoError(held[i].Echo("ping", timeout))
	}
	d := s.NewDatagram(blueClient, endpoint{MAC: red.MAC, IP: red.vip})
	d.DstPort = closedPort
	s.ExpectDrop("to another tenant's router", d.Send, member, blueMember)

	// On the gateway, clients of the members' network get the gateway address.
	insider := s.AddVM("insider", red.members, w1, 13)
	s.writeBalancer(red, object{"sourceRanges": []string{testsite.HostPrefix(red.members.Address(1))}})
	d = s.NewDatagram(insider, endpoint{MAC: red.MAC, IP: red.vip})
	d.DstPort = closedPort
	s.ExpectDrop("from outside of a source range that has the gateway address", d.Send, member)
}

// expectLiveTrace checks that a trace sees its real packet and the reply on each bridge.
func (s *site) expectLiveTrace(from *host, to netip.AddrPort) {
	s.T.Helper()
	s.Eventually("a live trace from "+from.Name, func() error {
		r := s.Request(http.MethodPost, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", from.MAC, to.Addr(), to.Port()), nil)
		var trace api.Trace
		if err := json.Unmarshal([]byte(r.Body), &trace); err != nil || !trace.Works {
			return fmt.Errorf("%d %s", r.Status, r.Body)
		}
		return nil
	})
}

func balancedAccess(s *site, b *balancer) {
	only := func(direction string, remote netip.Addr, port int) testsite.VMOption {
		return testsite.InGroups(s.AddGroup(s.NewName("only"), object{
			"direction": direction, "protocol": "TCP", "portRangeMin": port, "portRangeMax": port,
			"remoteIpPrefix": pairPrefix(remote), "etherType": etherType(remote),
		}))
	}
	// The client's groups see the VIP and its port, and the member's the client and the target port.
	member := s.addMember(b, w2, 21, only("ingress", b.clients.Address(10), testsite.TCPPort))
	client, neighbour := s.AddVM("client", b.clients, w1, 10, only("egress", b.vip, otherTCPPort)), s.AddVM("other", b.clients, w2, 11)
	stranger := s.AddVM("other", b.clients, w1, 12)
	b.withTargetPorts()
	s.setMembers(b) // with the member, its creation would warn that the group closes the UDP ports
	s.setMembers(b, member)
	expectNone := func(from *host) {
		s.T.Helper()
		connected, err := probe.ConnectsBefore(from.NS, b.at(otherTCPPort), func() { s.SendMarkers(); s.SendMarkers() })
		if s.NoError(err); connected {
			s.T.Errorf("%s connects, want no connection", from.Addr)
		}
	}
	s.hold(client, 0, b.at(otherTCPPort))
	expectNone(stranger)

	admitted, excluded := s.hold(client, 0, b.at(otherTCPPort)), s.hold(neighbour, 0, b.at(otherTCPPort))
	s.writeBalancer(b, object{"sourceRanges": []string{testsite.HostPrefix(client.Addr)}})
	s.expectReset("outside of the range", excluded)
	s.NoError(admitted.Echo("within the range", timeout))
	s.hold(client, 0, b.at(otherTCPPort))
	expectNone(neighbour)
	s.Eventually("the excluded client is counted", func() error {
		drops := s.traffic("loadbalancer", b.body["name"]).Drops
		if !slices.ContainsFunc(drops, func(d api.Drops) bool { return d.Reason == "sourceRanges" && d.Packets > 0 }) {
			return fmt.Errorf("the drops are %+v", drops)
		}
		return nil
	})
}

func (s *site) expectReset(what string, c *probe.Connection) {
	s.T.Helper()
	if err := c.Echo("ping", timeout); !errors.Is(err, syscall.ECONNRESET) {
		s.T.Errorf("%s: %v, want a reset", what, err)
	}
}

// refusalCheck is a health check that a closed port soon fails. A healthy member may lose some checks: the first can
// precede the rules for its reply, and the last can be sent before the server notices a dead gateway.
func refusalCheck(port int) object {
	return object{"type": "TCP", "port": port, "interval": 1, "timeout": 1, "unhealthyAfter": 6, "healthyAfter": 1}
}

func balancedMembers(s *site, b *balancer) {
	const checkedPort = 8080
	client := s.AddVM("client", b.clients, w1, 11)
	former, deleted, failing, healthy := s.addMember(b, w1, 21), s.addMember(b, w2, 22), s.addMember(b, w1, 23), s.addMember(b, w2, 24)
	held := map[*host]*probe.Connection{}
	for _, m := range (hosts{former, deleted, failing}) {
		s.setMembers(b, m)
		held[m] = s.hold(client, 0, b.at(testsite.TCPPort))
		s.memberOf(held[m], m)
	}
	s.setMembers(b, deleted, failing, healthy)
	for _, c := range held {
		s.NoError(c.Echo("after the changes", timeout))
	}

	s.DeleteVM(deleted)
	s.Settle()
	s.expectReset("the member's VM is deleted", held[deleted])

	harness.ServeTCP(s.T, healthy.NS, netip.AddrPortFrom(healthy.Addr, checkedPort))
	s.writeBalancer(b, object{"healthCheck": refusalCheck(checkedPort)})
	s.Eventually("the failing member's connection is reset", func() error {
		if err := held[failing].Echo("ping", timeout); !errors.Is(err, syscall.ECONNRESET) {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
	s.ExpectConnection(client, b.vip, healthy, client.Addr)
	s.NoError(held[former].Echo("still there", timeout))

	s.setMembers(b)
	if _, err := probe.OpenTCP(s.Within(timeout), client.NS, b.at(testsite.TCPPort)); !errors.Is(err, syscall.ECONNREFUSED) {
		s.T.Errorf("without members: %v, want a refusal", err)
	}
}

// memberAsClient also turns preserveClientAddress on under open connections.
func memberAsClient(s *site, b *balancer) {
	member, other := s.addMobile(b.members, w1, 21), s.addMember(b, w1, 22)
	harness.ServeUDP(s.T, member.NS, netip.AddrPortFrom(member.Addr, testsite.UDPPort))
	expectSource := func(client, m *host, want netip.Addr) *probe.Connection {
		s.T.Helper()
		c := s.hold(client, 0, b.at(otherTCPPort))
		if s.memberOf(c, m); c.Seen.Addr() != want {
			s.T.Errorf("%s sees %s as %s, want %s", m.Name, client.Name, c.Seen.Addr(), want)
		}
		return c
	}
	gateway := b.members.Address(1)
	b.withTargetPorts()
	b.withWorkloadRule()
	b.body["preserveClientAddress"] = false
	s.setMembers(b, member.host)
	older := []*probe.Connection{expectSource(other, member.host, gateway), s.hold(other, 0, netip.AddrPortFrom(member.Addr, testsite.TCPPort))}

	s.writeBalancer(b, object{"preserveClientAddress": true})
	member.Service.Say("news")
	for _, c := range older {
		s.NoError(errors.Join(c.Hear("news", timeout), c.Echo("ping", timeout), c.Shutdown(s.Within(timeout))))
	}
	s.setMembers(b, other)
	s.expectBalanced(b, member.host, other)
	s.setMembers(b, member.host)
	s.expectBalanced(b, other, member.host)
	s.ExpectReach(other, member.host)

	s.NoError(expectSource(member.host, member.host, gateway).Shutdown(s.Within(timeout)))
	s.NoError(probe.AskUDP(s.Within(timeout), member.NS, 0, b.at(otherUDPPort)))
	s.NoError(probe.Ping(s.Within(timeout), member.NS, b.vip))
	s.expectSurvival(hosts{member.host}, b.at(balancedWorkloadPort), member.host, func() { s.migrate(member, otherWorker(member)) })
}

func balancedVirtualAddresses(s *site, b *balancer) {
	client, holder := s.AddVM("client", b.clients, w1, 11), s.AddVM("holder", b.members, w2, 21, testsite.Allowed(pairPrefix(b.members.Address(100))))
	virtual := []netip.Addr{b.members.Address(100), b.members.Address(101)}
	var services []*probe.Service
	for _, ip := range virtual {
		s.AddAddress(holder, ip)
		services = append(services, harness.ServeUDP(s.T, holder.NS, netip.AddrPortFrom(ip, testsite.UDPPort)))
	}
	s.Settle()
	for _, ip := range virtual {
		s.NoError(holder.GratuitousARP(ip)(nil))
		s.NoError(probe.AskUDP(s.Within(timeout), client.NS, 0, netip.AddrPortFrom(ip, testsite.UDPPort)))
	}
	maps.Copy(b.body, object{"members": virtual})
	s.Send(http.MethodPost, server.NetworkingPath+"/loadbalancer", b.body)
	s.T.Cleanup(func() { s.Send(http.MethodDelete, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil) })
	s.Settle()
	const firstPort = 20000
	for port := uint16(firstPort); port < firstPort+16; port += 2 { // each has another slot
		s.NoError(probe.AskUDP(s.Within(timeout), client.NS, port, b.at(testsite.UDPPort)))
	}
	for _, service := range services {
		if !slices.ContainsFunc(service.Peers(), func(p netip.AddrPort) bool { return p.Port() < firstPort+16 }) {
			s.T.Errorf("%s got no flow", service.Address)
		}
	}
}

func balancedAffinity(s *site, b *balancer) {
	client := s.addMobile(b.clients, w1, 11)
	members := hosts{s.addMember(b, w1, 21), s.addMember(b, w2, 22)}
	chosen := func() *host { return s.memberOf(s.hold(client.host, 0, b.at(testsite.TCPPort)), members...) }
	b.body["sessionAffinity"] = 3600
	s.setMembers(b, members...)
	ofSlot := chosen()

	// The client gets the other member while that is the only one, so its slot no longer says which it has.
	other := members[1-slices.Index(members, ofSlot)]
	s.setMembers(b, other)
	s.memberOf(s.hold(client.host, 0, b.at(testsite.TCPPort)), other)
	s.setMembers(b, members...)
	for range 2 {
		for range 4 {
			if m := chosen(); m != other {
				s.T.Fatalf("on %s the client gets %s, want %s", client.Worker, m.Name, other.Name)
			}
		}
		s.migrateWithAffinity(client, w2)
		if m := chosen(); m != other {
			s.T.Fatalf("after its migration the client gets %s, want %s", m.Name, other.Name)
		}
		s.migrateWithAffinity(client, w1)
	}
}

// migrateWithAffinity migrates a client once the target has learned its member. The first frame that carries it can precede
// the target's rules, and is repeated after 100 ms. A real migration takes longer, but one in this lab need not.
func (s *site) migrateWithAffinity(client *mobileVM, worker string) {
	s.T.Helper()
	s.beginMigration(client, worker)
	s.Eventually(worker+" learns the client's member", func() error {
		learned, err := s.Node(worker).Ofctl(s.Ctx, nil, "dump-flows", lab.BrTun, fmt.Sprint("table=", flow.TableGwAffinity))
		if err == nil && !strings.Contains(learned, client.Addr.String()) {
			err = errors.New(learned)
		}
		return err
	})
	s.finishMigration(client, worker)
}

// balancedStaleEntry leaves a NAT entry on a worker from which its member has migrated.
func balancedStaleEntry(s *site, b *balancer) {
	testenv.Need(s.T, testenv.KernelDatapath) // the userspace conntrack finds a SYN invalid while it has an established connection
	const port = 20000
	client, first, second := s.AddVM("client", b.clients, w2, 11), s.addMobile(b.members, w1, 21), s.addMember(b, w1, 22)
	s.setMembers(b, first.host)
	c := s.hold(client, port, b.at(testsite.TCPPort))
	s.migrate(first, w2)
	s.NoError(c.Echo("ping", timeout))
	s.NoError(c.Reset())
	s.setMembers(b, second)
	s.memberOf(s.hold(client, port, b.at(testsite.TCPPort)), second)
}

// balancedWithoutTunnels cuts the only gateway off from the workers, but not from the server.
func balancedWithoutTunnels(s *site, b *balancer) {
	client, members := s.AddVM("client", b.clients, w1, 11), hosts{s.addMember(b, w1, 21), s.addMember(b, w2, 22)}
	b.body["healthCheck"] = object{"type": "PING", "interval": 2, "timeout": 2, "unhealthyAfter": 3, "healthyAfter": 1}
	var held []*probe.Connection
	for _, m := range members {
		s.setMembers(b, m)
		held = append(held, s.hold(client, 0, b.at(testsite.TCPPort)))
	}
	s.setMembers(b, members...)
	expectAll := func(text string) {
		s.T.Helper()
		s.Eventually("all members have "+text, func() error {
			body := s.Request(http.MethodGet, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil).Body
			if strings.Contains(body, `"DOWN"`) {
				s.T.Fatalf("a member is DOWN: %s", body)
			}
			for _, c := range held {
				s.NoError(c.Echo("ping", timeout))
			}
			if strings.Count(body, text) != len(members) {
				return errors.New(body)
			}
			return nil
		})
	}
	expectAll(`"UP"`)
	ns, port := s.SegmentPort(gw1, lab.SegmentTunnels)
	func() {
		s.NoError(ns.IP(s.Ctx, "link", "set", port, "down"))
		defer func() { s.NoError(ns.IP(s.Ctx, "link", "set", port, "up")) }()
		expectAll("reaches no worker")
		s.hold(client, 0, b.at(testsite.TCPPort))
	}()
	expectAll(`"UP"`)
}

func balancedWithoutGateway(s *site, b *balancer) {
	const checkedPort = 8080
	clients := hosts{s.AddVM("far", b.clients, w1, 11), s.AddVM("near", b.clients, w2, 12)}
	member, down, late := s.addMember(b, w2, 21), s.addMember(b, w1, 22), s.addMember(b, w1, 23)
	harness.ServeTCP(s.T, member.NS, netip.AddrPortFrom(member.Addr, checkedPort))
	b.withTargetPorts()
	b.body["healthCheck"] = refusalCheck(checkedPort)
	s.setMembers(b, member, down)
	path := server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"]))
	s.Eventually("one member is UP and one DOWN", func() error {
		if body := s.Request(http.MethodGet, path, nil).Body; !strings.Contains(body, `"DOWN"`) || !strings.Contains(body, `"UP"`) {
			return errors.New(body)
		}
		return nil
	})
	s.Settle()
	held := s.hold(clients[0], 0, b.at(otherTCPPort))
	expectService := func(m *host) {
		s.T.Helper()
		s.NoError(held.Echo("ping", timeout))
		for _, client := range clients {
			s.RunIP(client, "neigh", "flush", "all")
			s.expectBalanced(b, client, m)
		}
	}

	s.withoutGateway(b.Router, func() { expectService(member) }, func() {
		expectService(member)
		b.body["members"] = []netip.Addr{down.Addr, late.Addr}
		s.Send(http.MethodPut, path, b.body)
		s.Eventually("a new member gets connections", func() error {
			if s.memberOf(s.hold(clients[0], 0, b.at(otherTCPPort)), member, late) != late {
				return errors.New("the former one does")
			}
			return nil
		})
		s.NoError(held.Echo("ping", timeout))
	})
}

// withoutGateway calls dead while the gateway is unplugged. In the long suite it then deletes the gateway, and
// calls deleted once the router has none.
func (s *site) withoutGateway(r *testsite.Router, dead, deleted func()) {
	s.T.Helper()
	s.NoError(s.Node(gw1).Unplug(s.Ctx))
	defer func() {
		s.NoError(s.Node(gw1).Plug(s.Ctx))
		if !testing.Short() {
			s.Send(http.MethodPost, server.NodePath, lab.NodeBody{Nodes: s.NodeBody().Nodes[:1]})
			s.WaitNode(s.Ctx, gw1, "COMPLETE", "")
		}
	}()
	dead()
	if testing.Short() {
		return
	}
	s.Send(http.MethodDelete, server.NodePath+"/"+gw1, nil)
	s.Eventually("the router loses its gateway", func() error {
		got, err := s.Router(s.Ctx, r.Name)
		if err == nil && got.Gateway != "" {
			err = errors.New("it is on " + got.Gateway)
		}
		return err
	})
	deleted()
}
