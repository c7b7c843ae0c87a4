package tenants

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/peers"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

func needShippedStack(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath, testenv.VirtualClock)
}

func TestNewPeersAndSourcePortsCostNoUpcalls(t *testing.T) {
	needShippedStack(t)
	t.Parallel()
	s := newRouterSite(t)
	run := func(family string) {
		for i, l := range drawn(s, []layoutPair{{vxlanOnBrInt, vxlan}, {vlan, geneveBrInt}}) {
			s.run(family+", "+l.String(), i == 0, func(s *site) { newPeers(s, l) })
		}
	}
	run("IPv4")
	s.overIPv6()
	run("IPv6")
}

func TestNewPeersCostACombinedNodeNoUpcalls(t *testing.T) {
	harness.Long(t)
	needShippedStack(t)
	t.Parallel()
	newPeers(newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}), layoutPair{vxlanOnBrInt, vxlanOnBrInt})
}

// peerPath is a kind of connection. Each one has a new source port, and a new peer if one end is outside.
type peerPath struct {
	name     string
	from     *host
	protocol string
	to       netip.Addr // invalid: a peer
	port     uint16
	denied   bool
	oneWay   bool // a datagram that nobody answers
	// choices is the number of megaflows by which a load balancer chooses: one for each hash value, or two for each slot.
	choices int
}

func (s *site) peerPrefix() netip.Prefix {
	if s.IPv6 {
		return peers.Prefix6
	}
	return peers.Prefix4
}

// otherPrefixes are a host and a network that rules can name. No peer is in them.
func (s *site) otherPrefixes() (single, subnet string) {
	if s.IPv6 {
		return "2001:db8:ffff::25/128", "2001:db8:fffe::/64"
	}
	return "203.0.113.25/32", "198.18.7.0/24"
}

// addBusyGroup adds a logged group that names a prefix in every way.
func (s *site) addBusyGroup() string {
	id := s.NewName("group")
	single, subnet := s.otherPrefixes()
	rules := []object{
		portRule("ingress", "tcp", testsite.TCPPort), portRule("ingress", "udp", testsite.UDPPort), {"direction": "egress"},
		{"direction": "ingress", "protocol": "icmp", "portRangeMin": 8},
		{"direction": "ingress", "remoteGroupId": id},
		{"direction": "ingress", "remoteIpPrefix": subnet},
		{"direction": "egress", "remoteIpPrefix": single},
	}
	for _, r := range rules {
		r["etherType"] = etherType(s.Upstream.Addr)
	}
	body := testbed.GroupBody(id, rules...)
	body["log"] = "All"
	s.Add("security-group", id, body)
	return id
}

func (s *site) addBusyPolicies(vms hosts) {
	single, subnet := s.otherPrefixes()
	rules := []object{portRule("egress", "tcp", smtpPort), portRule("ingress", "tcp", smtpPort), portRule("egress", "udp", 123)}
	for _, r := range rules {
		r["except"] = []string{single}
	}
	s.addPolicy("Deny", 10, vms, rules...)
	s.addPolicy("Deny", 20, vms, object{"direction": "ingress", "remoteIpPrefix": subnet}, object{"direction": "egress", "remoteIpPrefix": subnet})
	s.addPolicy("Deny", 1, vms, s.blocklist(listLength())...)
	s.addPolicy("Pass", 15, vms, portRule("ingress", "udp", testsite.UDPPort))
	s.addPolicy("Allow", 5, vms, object{"direction": "ingress", "remoteIpPrefix": single})
}

func newPeers(s *site, l layoutPair) {
	s.NoError(peers.Host(s.Ctx, s.Upstream.NS, s.peerPrefix()))
	single, subnet := s.otherPrefixes()
	limit := object{"bandwidth": object{ingressKbps: 1e6, egressKbps: 1e6}}
	first := s.AddNetwork("red", l.first, testsite.FirstSubnet, limit, object{"dhcp": false})
	second := s.AddNetwork("red", l.second, testsite.SecondSubnet, limit, object{"dnsDomain": "internal"})
	red := &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), first, second), First: first, Second: second}
	group := testsite.InGroups(s.addBusyGroup())
	client := s.AddVM("client", first, w1, 11, group)
	public := s.AddVM("public", first, w2, 12, group, testsite.Allowed(pairPrefix(first.Address(100))))
	vms := hosts{client, public}
	size := 24 // too many for twelve hash values each
	if s.IPv6 && testing.Short() {
		size = 2
	}
	for i := range size {
		vms = append(vms, s.AddVM("member", second, lab.Worker(1+i%2), 21+i, group))
	}
	for _, vm := range vms {
		harness.ServeUDP(s.T, vm.NS, netip.AddrPortFrom(vm.Addr, testsite.UDPPort))
	}
	members := vms[2:]
	s.addBusyPolicies(vms)

	b := &balancer{body: second.VIPFields(200)}
	s.writeBalancer(b, object{
		"name": s.NewName("lb"), "networkId": second.ID, "members": []netip.Addr{members[0].Addr, members[1].Addr},
		"rules":        []object{{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort}, {"protocol": "UDP", "portRangeMin": testsite.UDPPort, "portRangeMax": testsite.UDPPort}},
		"sourceRanges": []string{single, subnet, first.Prefix(), "192.0.2.0/24", s.peerPrefix().String()},
		"healthCheck":  object{"type": "TCP", "port": testsite.TCPPort, "interval": 60},
	})
	vip := second.Address(200)
	publicIP := public.Addr
	publicVIP := vip
	if s.IPv6 {
		s.RouteExternal6(red)
	} else {
		publicIP = s.floatingIPOf(red, public)
		publicVIP, _ = s.AddFloatingIP("fip", red.Router, "", vip)
	}
	limit["routes"] = []object{{"destination": subnet, "nexthop": public.Addr}}
	hub := s.addTenantIn("hub", layoutPair{l.second, l.second}, hubSubnets)
	peered := s.AddVM("peered", hub.First, w2, 11, group)
	s.setPeerings(hub, entryFor(red))
	limit["peerings"] = []object{entryFor(hub)}
	s.UpdateRouter(red, limit)
	s.Settle()
	time.Sleep(3 * time.Second) // of the virtual clock: new guests repeat their MLD reports, which would count

	s.expectNoUpcalls(
		peerPath{name: "neighbour", from: client, protocol: "tcp", to: public.Addr, port: testsite.TCPPort},
		peerPath{name: "routed", from: client, protocol: "tcp", to: members[1].Addr, port: testsite.TCPPort},
		peerPath{name: "to a peered router", from: members[0], protocol: "tcp", to: peered.Addr, port: testsite.TCPPort},
		peerPath{name: "from a peered router", from: peered, protocol: "tcp", to: members[0].Addr, port: testsite.TCPPort},
		peerPath{name: "outbound", from: client, protocol: "tcp", port: testsite.TCPPort},
		peerPath{name: "outbound UDP", from: client, protocol: "udp", port: testsite.UDPPort, oneWay: true},
		peerPath{name: "outbound from a public address", from: public, protocol: "tcp", port: testsite.TCPPort},
		peerPath{name: "outbound against a Deny", from: client, protocol: "tcp", port: smtpPort, denied: true},
		peerPath{name: "inbound", from: s.Upstream, protocol: "tcp", to: publicIP, port: testsite.TCPPort},
		peerPath{name: "inbound UDP", from: s.Upstream, protocol: "udp", to: publicIP, port: testsite.UDPPort},
		peerPath{name: "inbound to a closed port", from: s.Upstream, protocol: "tcp", to: publicIP, port: closedPort, denied: true},
		peerPath{name: "inbound against a Deny", from: s.Upstream, protocol: "tcp", to: publicIP, port: smtpPort, denied: true},
		peerPath{name: "balancer", from: client, protocol: "tcp", to: vip, port: testsite.TCPPort, choices: 16},
		peerPath{name: "balancer, UDP", from: client, protocol: "udp", to: vip, port: testsite.UDPPort, choices: 8},
		peerPath{name: "public balancer", from: s.Upstream, protocol: "tcp", to: publicVIP, port: testsite.TCPPort, choices: 16},
		peerPath{name: "public balancer, UDP", from: s.Upstream, protocol: "udp", to: publicVIP, port: testsite.UDPPort, choices: 128},
	)
	if !s.IPv6 {
		s.expectNoUpcalls(peerPath{name: "inbound to the SNAT address", from: s.Upstream, protocol: "tcp", to: red.SNAT, port: testsite.TCPPort, denied: true})
		s.remapPorts(red.Router, client, members[0])
		s.expectNoUpcalls(
			peerPath{name: "outbound beside a remapped port", from: members[0], protocol: "tcp", port: testsite.TCPPort},
			peerPath{name: "outbound UDP beside a remapped port", from: members[0], protocol: "udp", port: testsite.UDPPort, oneWay: true},
		)
	}
	if size > 2 {
		s.setMembers(b, members...)
		s.expectNoUpcalls(peerPath{name: "24 members", from: s.Upstream, protocol: "tcp", to: publicVIP, port: testsite.TCPPort, choices: 256})
	}
}

// remapPorts lets two VMs use one source port towards one peer, and waits for the rule of the second one's UDP flow.
func (s *site) remapPorts(r *testsite.Router, first, second *host) {
	const port = 30000
	peer := peers.Address(s.peerPrefix(), 1)
	server := netip.AddrPortFrom(peer, testsite.UDPPort+1000)
	harness.ServeUDP(s.T, s.Upstream.NS, server)
	for _, vm := range []*host{first, second} {
		s.openFrom(vm, port, peer)
		s.NoError(probe.AskUDP(s.Within(timeout), vm.NS, port, server))
	}
	gateway := s.gatewayOf(r)
	bridge := lab.BrInt
	if slices.Contains(s.Workers, gateway) {
		bridge = lab.BrGw
	}
	s.Eventually("the gateway has a rule for the remapped port", func() error {
		rules, err := s.Node(gateway).Ofctl(s.Ctx, nil, "dump-flows", bridge, fmt.Sprint("udp,tp_src=", port))
		if err == nil && !strings.Contains(rules, second.Addr.String()) {
			return errors.New(rules)
		}
		return err
	})
}

// expectNoUpcalls warms the caches for each path, and then counts what further connections cost. The limit leaves room
// for rare hash values and for probes. A megaflow that depends on the peer or port costs one for each connection.
func (s *site) expectNoUpcalls(paths ...peerPath) {
	const connections, limit = 100, 50
	cost := func() (c peers.Cost) {
		ovs.WaitForUpcalls()
		for _, node := range s.Nodes() {
			s.NoError(c.Add(s.Ctx, s.Node(node).Instance))
		}
		return c
	}
	for _, p := range paths {
		s.run(p.name, true, func(s *site) {
			for _, node := range s.Nodes() {
				s.NoError(s.Node(node).PurgeMegaflows(s.Ctx))
			}
			for range 20 + 3*p.choices {
				s.NoError(s.connectAnew(p))
			}
			before := cost()
			for range connections {
				s.NoError(s.connectAnew(p))
			}
			after := cost()
			upcalls := after.Upcalls - before.Upcalls
			added := len(after.Megaflows) - len(before.Megaflows)
			s.T.Logf("%d connections cost %d upcalls, and add %d megaflows to %d", connections, upcalls, added, len(before.Megaflows))
			if upcalls > limit || added > limit || len(before.Megaflows) == 0 {
				var sample strings.Builder
				for i := 0; i < len(after.Megaflows); i += 1 + len(after.Megaflows)/10 {
					sample.WriteString(after.Megaflows[i])
				}
				s.T.Errorf("want at most %d of each. Some of the megaflows:\n%s", limit, &sample)
			}
		})
	}
}

// connectAnew makes the next connection of a path, and checks its verdict.
func (s *site) connectAnew(p peerPath) error {
	s.peers++
	const step, ports = 283, 28229 // these vary the low and the high bits, and repeat no port
	peer := peers.Address(s.peerPrefix(), s.peers)
	local := netip.AddrPortFrom(p.from.Addr, uint16(32768+s.peers*step%ports))
	if p.from == s.Upstream {
		local = netip.AddrPortFrom(peer, local.Port())
	}
	if !p.to.IsValid() {
		p.to = peer
	}
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(local), Timeout: timeout}
	if p.protocol == "udp" {
		dialer.LocalAddr = net.UDPAddrFromAddrPort(local)
	}
	if p.denied {
		dialer.Timeout = 2 * time.Millisecond
	}
	err := p.from.Do(func() error {
		conn, err := dialer.DialContext(s.Ctx, p.protocol, netip.AddrPortFrom(p.to, p.port).String())
		if err != nil {
			return err
		}
		if err = conn.SetDeadline(time.Now().Add(timeout)); err == nil && p.protocol == "udp" {
			_, err = conn.Write([]byte("request"))
		}
		if err == nil && !p.oneWay {
			_, err = conn.Read(make([]byte, 100)) // the echo, or the greeting of TCP
		}
		return errors.Join(err, conn.Close())
	})
	if p.oneWay { // or the next datagrams would miss the same megaflow
		ovs.WaitForUpcalls()
	}
	if !p.denied {
		return err
	}
	if failure, ok := errors.AsType[net.Error](err); !ok || !failure.Timeout() {
		return errors.Join(errors.New("a denied connection got a response"), err)
	}
	return nil
}
