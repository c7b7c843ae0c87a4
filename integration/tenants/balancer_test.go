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
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/testenv"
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
			for i, l := range []layoutPair{{vxlan, geneveBrInt}, {vxlanOnBrInt, vxlanOnBrInt}, {geneveBrInt, gre}} {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, s.newBalancer("red", l)) })
			}
			for i, l := range []layout{vxlanOnBrInt, vxlan} {
				s.run("within "+l.String(), i == 0, func(s *site) { c.test(s, s.newBalancer("red", layoutPair{first: l})) })
			}
		})
	})
}

// balancer is a tenant with a load balancer, which exists once it has been written.
type balancer struct {
	*tenant
	layout           layoutPair
	clients, members *network
	vip              netip.Addr
	body             object
	written          bool
}

// newBalancer has clients in the first network and members in the second. Without a second layout they share the
// router's only network, and the load balancer preserves the clients' addresses.
func (s *site) newBalancer(prefix string, l layoutPair) *balancer {
	s.t.Helper()
	var t *tenant
	if l.second == (layout{}) {
		n := s.addNetwork(prefix, l.first, firstSubnet)
		t = &tenant{s.addRouter(prefix, s.newMAC(), n), n, n}
	} else {
		t = s.addMixedTenant(prefix, l)
	}
	b := &balancer{tenant: t, layout: l, clients: t.first, members: t.second, vip: t.second.address(200)}
	rule := func(protocol string, port, target int) object {
		return object{"protocol": protocol, "portRangeMin": port, "portRangeMax": port, "targetPort": target}
	}
	b.body = object{"name": s.newName("lb"), "networkId": b.members.id, "rules": []object{
		rule("TCP", tcpPort, tcpPort), rule("UDP", udpPort, udpPort), rule("UDP", closedPort, closedPort), {"protocol": "ICMP"},
	}}
	maps.Copy(b.body, b.members.vipFields(200))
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
	s.t.Helper()
	maps.Copy(b.body, fields)
	if name := fmt.Sprint(b.body["name"]); b.written {
		s.write(http.MethodPut, server.ObjectPath("loadbalancer", name), b.body)
	} else {
		// Some cases close a member's other ports on purpose, or quarantine it.
		isClosedPort := func(warning string) bool {
			return strings.Contains(warning, "members' security groups allow no") || strings.Contains(warning, "denies a member's target port")
		}
		s.expectNoWarning("the load balancer", slices.DeleteFunc(s.create("loadbalancer", name, b.body), isClosedPort))
	}
	b.written = true
	s.settle()
}

func (s *site) setMembers(b *balancer, members ...*host) {
	s.t.Helper()
	addresses := []netip.Addr{}
	for _, m := range members {
		addresses = append(addresses, m.ip)
	}
	s.writeBalancer(b, object{"members": addresses})
}

// addMember adds a VM that also echoes UDP.
func (s *site) addMember(b *balancer, worker string, last int, options ...vmOption) *host {
	s.t.Helper()
	m := s.addVM("member", b.members, worker, last, options...)
	harness.ServeUDP(s.t, m.NS, netip.AddrPortFrom(m.ip, udpPort))
	return m
}

// hold opens a connection to any port.
func (s *site) hold(client *host, port uint16, to netip.AddrPort) *probe.Connection {
	s.t.Helper()
	c, err := probe.OpenTCPFrom(s.within(timeout), client.NS, port, to)
	s.must(err)
	s.t.Cleanup(func() { _ = c.Reset() }) // it may be closed already
	s.must(c.Echo("ping", timeout))
	return c
}

// memberOf returns the host that has accepted a connection.
func (s *site) memberOf(c *probe.Connection, members ...*host) *host {
	s.t.Helper()
	i := slices.IndexFunc(members, func(m *host) bool { return slices.Contains(m.service.Peers(), c.Seen) })
	if i < 0 {
		s.t.Fatalf("no member has the connection from %s", c.Seen)
	}
	return members[i]
}

// expectBalanced checks that each protocol works with target ports, and that the member sees the client's address.
func (s *site) expectBalanced(b *balancer, client, member *host) {
	s.t.Helper()
	c := s.hold(client, 0, b.at(otherTCPPort))
	if s.memberOf(c, member); c.Seen.Addr() != client.ip {
		s.t.Errorf("%s sees %s as %s", member.name, client.name, c.Seen)
	}
	s.must(c.Echo(strings.Repeat("0123456789", 6000), timeout))
	s.must(c.Shutdown(s.within(timeout)))
	lengths := []int{5, 2000} // in userspace, the first datagram must fit in one packet
	if ovs.InKernel() {
		lengths = lengths[1:]
	}
	s.must(probe.AskUDPAtLength(s.within(timeout), client.NS, b.at(otherUDPPort), lengths...))
	s.must(probe.Ping(s.within(timeout), client.NS, b.vip))
}

func balancedPackets(s *site, red *balancer) {
	blue := s.newBalancer("blue", red.layout)
	member, blueMember := s.addMember(red, w2, 21), s.addMember(blue, w2, 22)
	clients := hosts{s.addVM("far", red.clients, w1, 11), s.addVM("near", red.clients, w2, 12)}
	blueClient := s.addVM("blue", blue.clients, w1, 11)
	red.withTargetPorts()
	blue.withTargetPorts()
	s.setMembers(red, member)
	s.setMembers(blue, blueMember)

	tunnels := s.watchTunnels()
	expectOnePath := func(what string, a arrival, from, to *host) {
		s.t.Helper()
		crossed, want := 0, 1
		if from.worker == to.worker {
			want = 0
		}
		for _, t := range tunnels {
			crossed += len(t.received(a.payload))
		}
		ttl := uint8(initialTTL - 1)
		if from == member && red.clients == red.members { // no router is on the reply's path
			ttl = initialTTL
		}
		if crossed != want || a.ip.TTL != ttl || !slices.Equal(a.ethernet.SrcMAC, red.mac) {
			s.t.Errorf("%s: %d tunnels, TTL %d, from %s; want %d, %d, %s", what, crossed, a.ip.TTL, a.ethernet.SrcMAC, want, ttl, red.mac)
		}
	}
	for _, client := range clients {
		s.expectBalanced(red, client, member)
		s.expectLiveTrace(client, red.at(otherTCPPort))

		d := s.newDatagram(client, endpoint{red.mac, red.vip})
		d.dstPort = closedPort
		request := s.expectArrival("request of "+client.name, d, member, blueMember)
		expectOnePath("request of "+client.name, request, client, member)
		s.expectICMPError("the member's error", d, portUnreachableAt(red.vip))
		response := request.response(member)
		if red.clients == red.members {
			response.to.mac = client.mac
		}
		reply := s.expectArrival("reply to "+client.name, response, client, blueClient)
		expectOnePath("reply to "+client.name, reply, member, client)
		if !slices.Equal(reply.ip.SrcIP, red.vip.AsSlice()) || reply.udp.SrcPort != layers.UDPPort(closedPort) {
			s.t.Errorf("the reply to %s is from %s:%d", client.name, reply.ip.SrcIP, reply.udp.SrcPort)
		}
		s.expectICMPError("the client's error", response, portUnreachableAt(client.ip))
		s.expectICMPError("an expiring TTL", d.withTTL(1), ttlExceededAt(red.clients.address(1)), member)
		s.expectDrop("to a port that is not served", client.udpTo(endpoint{red.mac, red.vip}), member, blueMember)
	}

	// Both tenants have the same addresses and ports on the same workers.
	held := []*probe.Connection{s.hold(clients[0], 20000, red.at(otherTCPPort)), s.hold(blueClient, 20000, blue.at(otherTCPPort))}
	for i, m := range (hosts{member, blueMember}) {
		s.memberOf(held[i], m)
		s.must(held[i].Echo("ping", timeout))
	}
	d := s.newDatagram(blueClient, endpoint{red.mac, red.vip})
	d.dstPort = closedPort
	s.expectDrop("to another tenant's router", d.send, member, blueMember)

	// On the gateway, clients of the members' network get the gateway address.
	insider := s.addVM("insider", red.members, w1, 13)
	s.writeBalancer(red, object{"sourceRanges": []string{hostPrefix(red.members.address(1))}})
	d = s.newDatagram(insider, endpoint{red.mac, red.vip})
	d.dstPort = closedPort
	s.expectDrop("from outside of a source range that has the gateway address", d.send, member)
}

// expectLiveTrace checks that a trace sees its real packet and the reply on each bridge.
func (s *site) expectLiveTrace(from *host, to netip.AddrPort) {
	s.t.Helper()
	s.eventually("a live trace from "+from.name, func() error {
		r := s.request(http.MethodPost, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", from.mac, to.Addr(), to.Port()), nil)
		var trace api.Trace
		if err := json.Unmarshal([]byte(r.body), &trace); err != nil || !trace.Works {
			return fmt.Errorf("%d %s", r.status, r.body)
		}
		return nil
	})
}

func balancedAccess(s *site, b *balancer) {
	only := func(direction string, remote netip.Addr, port int) vmOption {
		return inGroups(s.addGroup(s.newName("only"), object{
			"direction": direction, "protocol": "TCP", "portRangeMin": port, "portRangeMax": port,
			"remoteIpPrefix": pairPrefix(remote), "etherType": etherType(remote),
		}))
	}
	// The client's groups see the VIP and its port, and the member's the client and the target port.
	member := s.addMember(b, w2, 21, only("ingress", b.clients.address(10), tcpPort))
	client, neighbour := s.addVM("client", b.clients, w1, 10, only("egress", b.vip, otherTCPPort)), s.addVM("other", b.clients, w2, 11)
	stranger := s.addVM("other", b.clients, w1, 12)
	b.withTargetPorts()
	s.setMembers(b) // with the member, its creation would warn that the group closes the UDP ports
	s.setMembers(b, member)
	expectNone := func(from *host) {
		s.t.Helper()
		connected, err := probe.ConnectsBefore(from.NS, b.at(otherTCPPort), func() { s.sendMarkers(); s.sendMarkers() })
		if s.must(err); connected {
			s.t.Errorf("%s connects, want no connection", from.ip)
		}
	}
	s.hold(client, 0, b.at(otherTCPPort))
	expectNone(stranger)

	held := s.hold(neighbour, 0, b.at(otherTCPPort))
	s.writeBalancer(b, object{"sourceRanges": []string{hostPrefix(client.ip)}})
	s.must(held.Echo("outside of the range", timeout))
	s.hold(client, 0, b.at(otherTCPPort))
	expectNone(neighbour)
}

func (s *site) expectReset(what string, c *probe.Connection) {
	s.t.Helper()
	if err := c.Echo("ping", timeout); !errors.Is(err, syscall.ECONNRESET) {
		s.t.Errorf("%s: %v, want a reset", what, err)
	}
}

// refusalCheck is a health check that a closed port soon fails. A healthy member may lose some checks: the first can
// precede the rules for its reply, and the last can be sent before the server notices a dead gateway.
func refusalCheck(port int) object {
	return object{"type": "TCP", "port": port, "interval": 1, "timeout": 1, "unhealthyAfter": 6, "healthyAfter": 1}
}

func balancedMembers(s *site, b *balancer) {
	const checkedPort = 8080
	client := s.addVM("client", b.clients, w1, 11)
	former, deleted, failing, healthy := s.addMember(b, w1, 21), s.addMember(b, w2, 22), s.addMember(b, w1, 23), s.addMember(b, w2, 24)
	held := map[*host]*probe.Connection{}
	for _, m := range (hosts{former, deleted, failing}) {
		s.setMembers(b, m)
		held[m] = s.hold(client, 0, b.at(tcpPort))
		s.memberOf(held[m], m)
	}
	s.setMembers(b, deleted, failing, healthy)
	for _, c := range held {
		s.must(c.Echo("after the changes", timeout))
	}

	s.deleteVM(deleted)
	s.settle()
	s.expectReset("the member's VM is deleted", held[deleted])

	harness.ServeTCP(s.t, healthy.NS, netip.AddrPortFrom(healthy.ip, checkedPort))
	s.writeBalancer(b, object{"healthCheck": refusalCheck(checkedPort)})
	s.eventually("the failing member's connection is reset", func() error {
		if err := held[failing].Echo("ping", timeout); !errors.Is(err, syscall.ECONNRESET) {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
	s.expectConnection(client, b.vip, healthy, client.ip)
	s.must(held[former].Echo("still there", timeout))

	s.setMembers(b)
	if _, err := probe.OpenTCP(s.within(timeout), client.NS, b.at(tcpPort)); !errors.Is(err, syscall.ECONNREFUSED) {
		s.t.Errorf("without members: %v, want a refusal", err)
	}
}

// memberAsClient also turns preserveClientAddress on under open connections.
func memberAsClient(s *site, b *balancer) {
	member, other := s.addMobile(b.members, w1, 21), s.addMember(b, w1, 22)
	harness.ServeUDP(s.t, member.NS, netip.AddrPortFrom(member.ip, udpPort))
	expectSource := func(client, m *host, want netip.Addr) *probe.Connection {
		s.t.Helper()
		c := s.hold(client, 0, b.at(otherTCPPort))
		if s.memberOf(c, m); c.Seen.Addr() != want {
			s.t.Errorf("%s sees %s as %s, want %s", m.name, client.name, c.Seen.Addr(), want)
		}
		return c
	}
	gateway := b.members.address(1)
	b.withTargetPorts()
	b.withWorkloadRule()
	b.body["preserveClientAddress"] = false
	s.setMembers(b, member.host)
	older := []*probe.Connection{expectSource(other, member.host, gateway), s.hold(other, 0, netip.AddrPortFrom(member.ip, tcpPort))}

	s.writeBalancer(b, object{"preserveClientAddress": true})
	member.service.Say("news")
	for _, c := range older {
		s.must(errors.Join(c.Hear("news", timeout), c.Echo("ping", timeout), c.Shutdown(s.within(timeout))))
	}
	s.setMembers(b, other)
	s.expectBalanced(b, member.host, other)
	s.setMembers(b, member.host)
	s.expectBalanced(b, other, member.host)
	s.expectReach(other, member.host)

	s.must(expectSource(member.host, member.host, gateway).Shutdown(s.within(timeout)))
	s.must(probe.AskUDP(s.within(timeout), member.NS, 0, b.at(otherUDPPort)))
	s.must(probe.Ping(s.within(timeout), member.NS, b.vip))
	s.expectSurvival(hosts{member.host}, b.at(balancedWorkloadPort), member.host, func() { s.migrate(member, otherWorker(member)) })
}

func balancedVirtualAddresses(s *site, b *balancer) {
	client, holder := s.addVM("client", b.clients, w1, 11), s.addVM("holder", b.members, w2, 21, allowed(pairPrefix(b.members.address(100))))
	virtual := []netip.Addr{b.members.address(100), b.members.address(101)}
	var services []*probe.Service
	for _, ip := range virtual {
		s.addAddress(holder, ip)
		services = append(services, harness.ServeUDP(s.t, holder.NS, netip.AddrPortFrom(ip, udpPort)))
	}
	s.settle()
	for _, ip := range virtual {
		s.must(holder.gratuitousARP(ip)(nil))
		s.must(probe.AskUDP(s.within(timeout), client.NS, 0, netip.AddrPortFrom(ip, udpPort)))
	}
	maps.Copy(b.body, object{"members": virtual})
	s.write(http.MethodPost, server.NetworkingPath+"/loadbalancer", b.body)
	s.t.Cleanup(func() { s.write(http.MethodDelete, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil) })
	s.settle()
	const firstPort = 20000
	for port := uint16(firstPort); port < firstPort+16; port += 2 { // each has another slot
		s.must(probe.AskUDP(s.within(timeout), client.NS, port, b.at(udpPort)))
	}
	for _, service := range services {
		if !slices.ContainsFunc(service.Peers(), func(p netip.AddrPort) bool { return p.Port() < firstPort+16 }) {
			s.t.Errorf("%s got no flow", service.Address)
		}
	}
}

func balancedAffinity(s *site, b *balancer) {
	client := s.addMobile(b.clients, w1, 11)
	members := hosts{s.addMember(b, w1, 21), s.addMember(b, w2, 22)}
	chosen := func() *host { return s.memberOf(s.hold(client.host, 0, b.at(tcpPort)), members...) }
	b.body["sessionAffinity"] = 3600
	s.setMembers(b, members...)
	ofSlot := chosen()

	// The client gets the other member while that is the only one, so its slot no longer says which it has.
	other := members[1-slices.Index(members, ofSlot)]
	s.setMembers(b, other)
	s.memberOf(s.hold(client.host, 0, b.at(tcpPort)), other)
	s.setMembers(b, members...)
	for range 2 {
		for range 4 {
			if m := chosen(); m != other {
				s.t.Fatalf("on %s the client gets %s, want %s", client.worker, m.name, other.name)
			}
		}
		s.migrateWithAffinity(client, w2)
		if m := chosen(); m != other {
			s.t.Fatalf("after its migration the client gets %s, want %s", m.name, other.name)
		}
		s.migrateWithAffinity(client, w1)
	}
}

// migrateWithAffinity migrates a client once the target has learned its member. The first frame that carries it can precede
// the target's rules, and is repeated after 100 ms. A real migration takes longer, but one in this lab need not.
func (s *site) migrateWithAffinity(client *mobileVM, worker string) {
	s.t.Helper()
	s.beginMigration(client, worker)
	s.eventually(worker+" learns the client's member", func() error {
		learned, err := s.Node(worker).Ofctl(s.ctx, nil, "dump-flows", lab.BrTun, fmt.Sprint("table=", flow.TableGwAffinity))
		if err == nil && !strings.Contains(learned, client.ip.String()) {
			err = errors.New(learned)
		}
		return err
	})
	s.finishMigration(client, worker)
}

// balancedStaleEntry leaves a NAT entry on a worker from which its member has migrated.
func balancedStaleEntry(s *site, b *balancer) {
	if !ovs.InKernel() {
		s.t.Skip("the userspace conntrack finds a SYN invalid while it has an established connection")
	}
	const port = 20000
	client, first, second := s.addVM("client", b.clients, w2, 11), s.addMobile(b.members, w1, 21), s.addMember(b, w1, 22)
	s.setMembers(b, first.host)
	c := s.hold(client, port, b.at(tcpPort))
	s.migrate(first, w2)
	s.must(c.Echo("ping", timeout))
	s.must(c.Reset())
	s.setMembers(b, second)
	s.memberOf(s.hold(client, port, b.at(tcpPort)), second)
}

// balancedWithoutTunnels cuts the only gateway off from the workers, but not from the server.
func balancedWithoutTunnels(s *site, b *balancer) {
	client, members := s.addVM("client", b.clients, w1, 11), hosts{s.addMember(b, w1, 21), s.addMember(b, w2, 22)}
	b.body["healthCheck"] = object{"type": "PING", "interval": 2, "timeout": 2, "unhealthyAfter": 3, "healthyAfter": 1}
	var held []*probe.Connection
	for _, m := range members {
		s.setMembers(b, m)
		held = append(held, s.hold(client, 0, b.at(tcpPort)))
	}
	s.setMembers(b, members...)
	expectAll := func(text string) {
		s.t.Helper()
		s.eventually("all members have "+text, func() error {
			body := s.request(http.MethodGet, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil).body
			if strings.Contains(body, `"DOWN"`) {
				s.t.Fatalf("a member is DOWN: %s", body)
			}
			for _, c := range held {
				s.must(c.Echo("ping", timeout))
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
		s.must(ns.IP(s.ctx, "link", "set", port, "down"))
		defer func() { s.must(ns.IP(s.ctx, "link", "set", port, "up")) }()
		expectAll("reaches no worker")
		s.hold(client, 0, b.at(tcpPort))
	}()
	expectAll(`"UP"`)
}

func balancedWithoutGateway(s *site, b *balancer) {
	const checkedPort = 8080
	clients := hosts{s.addVM("far", b.clients, w1, 11), s.addVM("near", b.clients, w2, 12)}
	member, down, late := s.addMember(b, w2, 21), s.addMember(b, w1, 22), s.addMember(b, w1, 23)
	harness.ServeTCP(s.t, member.NS, netip.AddrPortFrom(member.ip, checkedPort))
	b.withTargetPorts()
	b.body["healthCheck"] = refusalCheck(checkedPort)
	s.setMembers(b, member, down)
	path := server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"]))
	s.eventually("one member is UP and one DOWN", func() error {
		if body := s.request(http.MethodGet, path, nil).body; !strings.Contains(body, `"DOWN"`) || !strings.Contains(body, `"UP"`) {
			return errors.New(body)
		}
		return nil
	})
	s.settle()
	held := s.hold(clients[0], 0, b.at(otherTCPPort))
	expectService := func(m *host) {
		s.t.Helper()
		s.must(held.Echo("ping", timeout))
		for _, client := range clients {
			s.ip(client, "neigh", "flush", "all")
			s.expectBalanced(b, client, m)
		}
	}

	s.withoutGateway(b.router, func() { expectService(member) }, func() {
		expectService(member)
		b.body["members"] = []netip.Addr{down.ip, late.ip}
		s.write(http.MethodPut, path, b.body)
		s.eventually("a new member gets connections", func() error {
			if s.memberOf(s.hold(clients[0], 0, b.at(otherTCPPort)), member, late) != late {
				return errors.New("the former one does")
			}
			return nil
		})
		s.must(held.Echo("ping", timeout))
	})
}

// withoutGateway calls dead while the gateway is unplugged. In the long suite it then deletes the gateway, and
// calls deleted once the router has none.
func (s *site) withoutGateway(r *router, dead, deleted func()) {
	s.t.Helper()
	s.must(s.Node(gw1).Unplug(s.ctx))
	defer func() {
		s.must(s.Node(gw1).Plug(s.ctx))
		if !testing.Short() {
			s.write(http.MethodPost, server.NodePath, lab.NodeBody{Nodes: s.NodeBody().Nodes[:1]})
			s.WaitNode(s.ctx, gw1, "COMPLETE", "")
		}
	}()
	dead()
	if testing.Short() {
		return
	}
	s.write(http.MethodDelete, server.NodePath+"/"+gw1, nil)
	s.eventually("the router loses its gateway", func() error {
		got, err := s.Router(s.ctx, r.name)
		if err == nil && got.Gateway != "" {
			err = errors.New("it is on " + got.Gateway)
		}
		return err
	})
	deleted()
}
