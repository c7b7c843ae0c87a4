package tenants

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/pause"
	"kvnet/internal/test/testenv"
	"kvnet/southbound/flow"
)

const (
	policyKind = "firewall-policy"
	smtpPort   = 25
)

// TestFirewall runs the cases of firewall policies over IPv4, and then over IPv6.
func TestFirewall(t *testing.T) {
	t.Parallel()
	const absent, long, short = 0, 1, 2
	cases := []struct {
		name       string
		test       func(*site)
		ipv4, ipv6 int
	}{
		{"the lowest priority decides before the groups", policyOrder, short, short},
		{"a quarantine ends connections and keeps the link", quarantine, long, short},
		{"a Pass leaves the decision to the groups", passedToGroups, short, long},
		{"an earlier Allow keeps its UDP responses", allowedUDPServer, short, long},
		{"a quarantined standby takes no address", quarantinedStandby, short, short},
		{"a pair fails over under a default deny and a quarantine", pairUnderPolicies, long, long},
		{"health checks pass a default deny", checksUnderDefaultDeny, short, long},
		{"a long list denies only its prefixes", longList, short, long},
		{"crafted packets do not pass a Deny", craftedPackets, short, short},
		{"FTP and TFTP do not pass a Deny", deniedTransfers, short, absent},
		{"an Allow admits FTP and TFTP", allowedTransfers, long, absent},
		{"ICMP errors pass for allowed connections", errorsUnderDeny, short, long},
		{"floods are denied for each receiver", deniedFloods, short, long},
		{"only DHCP of the network passes a Deny", dhcpUnderDeny, short, absent},
		{"cluster ingress obeys a Deny and needs a group", deniedClusterIngress, short, absent},
		{"egress rules see a VIP", deniedVIP, long, long},
		{"a Deny holds through a migration", deniedMigration, short, absent},
		{"a refused Deny closes its ports", refusedDeny, short, absent},
		{"oversized groups do not hold up a Deny", oversizedGroups, long, absent},
		{"64 policies add no recirculation", policyRecirculations, short, absent},
	}
	s := newSite(t)
	for _, c := range cases {
		s.run(c.name, c.ipv4 == short, c.test)
	}
	s.overIPv6()
	for _, c := range cases {
		if c.ipv6 != absent {
			s.run(c.name+" over IPv6", c.ipv6 == short, c.test)
		}
	}
}

func TestPolicyChangesLoseNoPacket(t *testing.T) {
	testenv.Alone(t)
	s := newSite(t)
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	receiver := s.AddVM("server", n, w1, 11)
	near := s.AddVM("near", n, w1, 12)
	far := s.AddVM("far", n, w2, 13)
	s.Settle()
	s.ExpectReach(far, receiver)
	paths := map[string]testsite.Sender{"near": near.UDPTo(receiver.Endpoint()), "far": far.UDPTo(receiver.Endpoint()), "flood": far.UDPTo(testsite.Broadcast)}
	s.expectNoLoss(paths, receiver, func() {
		first := s.addPolicy("Deny", 5, hosts{receiver}, portRule("egress", "tcp", smtpPort))
		s.Settle()
		second := s.addPolicy("Allow", 1, hosts{receiver, near, far}, allTraffic...)
		s.Settle()
		s.Send(http.MethodPut, server.ObjectPath(policyKind, first),
			object{"name": first, "action": "Deny", "priority": 6, "networks": []string{n.ID}, "rules": allTraffic, "log": "All"})
		s.Settle()
		list := s.addPolicy("Deny", 0, hosts{receiver}, s.blocklist(listLength())...)
		s.Settle()
		for _, name := range []string{list, first, second} {
			s.deletePolicy(name)
			s.Settle()
		}
	})
}

// addPolicy creates a firewall policy for some VMs, and returns its name.
func TestQuickEditsOfAPolicyLoseNoPacket(t *testing.T) {
	testenv.Alone(t)
	s := newSite(t)
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	receiver := s.AddVM("server", n, w1, 11)
	near := s.AddVM("near", n, w1, 12)
	far := s.AddVM("far", n, w2, 13)
	for _, port := range testbed.IdlePorts(testbed.Network{ID: n.ID, CIDR: n.Address4(0).String() + "/24"}, w1) {
		s.Create(s.Ctx, "port", port)
	}
	s.Add(policyKind, "list", testbed.DenyBody("list", n.ID, 20))
	s.Settle()
	s.ExpectReach(far, receiver)
	s.expectNoLoss(map[string]testsite.Sender{"near": near.UDPTo(receiver.Endpoint()), "far": far.UDPTo(receiver.Endpoint())}, receiver, func() {
		for range 5 {
			for added := 1; added <= 50; added++ {
				s.Send(http.MethodPut, server.ObjectPath(policyKind, "list"), testbed.DenyBody("list", n.ID, 20+added))
			}
		}
		s.Settle()
	})
}

func (s *site) addPolicy(action string, priority int, vms hosts, rules ...object) string {
	s.T.Helper()
	name := s.NewName("policy")
	var ports []string
	for _, vm := range vms {
		ports = append(ports, vm.MAC.String())
	}
	s.Add(policyKind, name, object{"name": name, "action": action, "priority": priority, "ports": ports, "rules": rules})
	return name
}

func (s *site) deletePolicy(name string) {
	s.T.Helper()
	s.Delete(policyKind, name)
}

func portRule(direction, protocol string, port uint16) object {
	return object{"direction": direction, "protocol": protocol, "portRangeMin": port, "portRangeMax": port}
}

func peerRule(direction string, peer netip.Addr) object {
	return object{"direction": direction, "remoteIpPrefix": testsite.HostPrefix(peer)}
}

var allTraffic = []object{{"direction": "ingress"}, {"direction": "egress"}}

// expectVerdict checks whether a connection works, and that its trace agrees and contains a text.
func (s *site) expectVerdict(from, to *host, works bool, text string) {
	s.T.Helper()
	if works {
		s.ExpectReach(from, to)
	} else {
		s.ExpectNoConnection(from, to.Addr)
	}
	if trace := s.trace(http.MethodGet, from.MAC, to.Addr); trace.Works != works || !strings.Contains(s.asJSON(trace), text) {
		s.T.Errorf("trace from %s to %s: %s, want works: %t and %q", from.Name, to.Name, s.asJSON(trace), works, text)
	}
}

func (s *site) asJSON(v any) string {
	s.T.Helper()
	text, err := json.Marshal(v)
	s.NoError(err)
	return string(text)
}

func policyOrder(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	audit := s.NewName("audit")
	body := testbed.GroupBody(audit, object{"direction": "ingress", "etherType": etherType(n.Address(1))})
	body["audit"] = true
	s.Add("security-group", audit, body)
	vm := s.AddVM("vm", n, w1, 11, testsite.InGroups(testsite.AllowAll, audit))
	near := s.AddVM("near", n, w1, 12)
	closed := s.AddVM("closed", n, w2, 13, testsite.InGroups(testsite.EgressOnly))
	audited := s.AddVM("audited", n, w2, 14, testsite.InGroups(audit))
	ssh := portRule("egress", "tcp", testsite.TCPPort)
	ssh["remoteIpPrefix"] = n.Prefix()
	ssh["except"] = []string{testsite.HostPrefix(audited.Addr)}
	deny := s.addPolicy("Deny", 100, hosts{vm}, ssh)
	s.addPolicy("Allow", 100, hosts{vm}, peerRule("egress", near.Addr))
	s.addPolicy("Allow", 99, hosts{vm}, peerRule("egress", closed.Addr))
	scanner := s.addPolicy("Allow", 999, hosts{closed}, peerRule("ingress", vm.Addr))
	s.Settle()

	s.expectVerdict(vm, near, false, "firewall policy "+deny+" denies TCP 22")
	s.expectVerdict(near, vm, true, "security group all allows it")
	s.expectVerdict(vm, closed, true, "firewall policy "+scanner+" allows it")
	s.expectVerdict(near, closed, false, "security group egress")
	s.expectVerdict(vm, audited, true, "only audit group "+audit+" allows it")
	if trace := s.asJSON(s.trace(http.MethodGet, near.MAC, vm.Addr)); strings.Contains(trace, "audit group") {
		s.T.Errorf("an audit group decides although another group allows the connection: %s", trace)
	}
	s.ExpectDrop("from another's address, despite an Allow", vm.UDPAs(endpoint{MAC: vm.MAC, IP: audited.Addr}, near.Endpoint()), near)

	s.deletePolicy(deny)
	s.ExpectReach(vm, near)
}

func quarantine(s *site) {
	n := s.AddNetwork("red", vxlan, testsite.FirstSubnet)
	vm := s.AddVM("vm", n, w1, 11)
	peer := s.AddVM("peer", n, w2, 12)
	scanner := s.AddVM("scanner", n, w2, 13)
	s.Settle()
	open := map[*host]*probe.Connection{peer: s.openFrom(vm, 0, peer.Addr), vm: s.openFrom(peer, 0, vm.Addr)}
	s.addPolicy("Deny", 10, hosts{vm}, allTraffic...)
	s.addPolicy("Allow", 0, hosts{vm}, peerRule("ingress", scanner.Addr))
	s.Settle()

	for receiver, c := range open {
		s.ExpectDrop("in an open connection", func(payload []byte) error {
			_ = c.Echo(string(payload), time.Millisecond) // it must fail
			return nil
		}, receiver)
	}
	s.ExpectDrop("from the server of an open connection", func(payload []byte) error {
		peer.Service.Say(string(payload))
		return nil
	}, vm)
	s.ExpectReach(scanner, vm) // its first contact, so it needs ARP or neighbour discovery
	s.ExpectNoConnection(vm, scanner.Addr)
	s.expectOffer(cmp.Or(vm.V4, vm))
	s.Eventually("the drops count for the firewall", func() error {
		got := dropCounts{}
		for _, d := range s.traffic("port", vm.MAC).Drops {
			got[d.Reason] = d.Packets
		}
		if got["firewallEgress"] == 0 || got["firewallIngress"] == 0 {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

func errorsUnderDeny(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	vm := s.AddVM("vm", n, w1, 11, testsite.InGroups(s.AddGroup(s.NewName("none"))))
	peer := s.AddVM("peer", n, w2, 12)
	s.addPolicy("Allow", 1, hosts{vm}, portRule("ingress", "udp", testsite.UDPPort), portRule("egress", "udp", testsite.UDPPort))
	s.addPolicy("Deny", 2, hosts{vm}, allTraffic...)
	s.Settle()
	s.expectICMPError("a request", s.NewDatagram(vm, peer.Endpoint()), portUnreachableAt(peer.Addr))
	request := s.expectArrival("a request", s.NewDatagram(peer, vm.Endpoint()), vm)
	s.expectICMPError("a reply", request.response(vm), portUnreachableAt(peer.Addr))
}

func deniedFloods(s *site) {
	n := s.AddNetwork("red", vlan, testsite.FirstSubnet)
	everybody := testsite.Broadcast
	if s.IPv6 {
		everybody = testsite.AllNodes
	}
	sender := s.AddVM("sender", n, w2, 11)
	denied := s.AddVM("denied", n, w1, 12)
	later := s.AddVM("later", n, w1, 13)
	admitted := s.AddVM("admit", n, w1, 14, testsite.InGroups(testsite.EgressOnly))
	loose := s.AddVM("loose", n, w1, 15, testsite.Unbound)
	other := s.AddVM("other", n, w1, 16, testsite.Unbound)
	s.addPolicy("Deny", 5, hosts{denied}, portRule("ingress", "udp", testsite.UDPPort), portRule("egress", "udp", testsite.UDPPort))
	s.addPolicy("Allow", 1, hosts{admitted, other}, portRule("ingress", "udp", testsite.UDPPort))
	s.Settle()
	s.ExpectDelivery("a flood", sender.UDPTo(everybody), hosts{later, admitted, loose, other}, hosts{denied})
	s.ExpectDrop("a denied sender's flood", denied.UDPTo(everybody), later, sender)

	s.addPolicy("Deny", 5, hosts{loose}, portRule("ingress", "udp", testsite.UDPPort))
	s.Settle()
	s.ExpectDelivery("a flood that one unbound port may not get", sender.UDPTo(everybody), hosts{later}, hosts{loose})
	s.ExpectReach(sender, loose)
}

func dhcpUnderDeny(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet, object{"dhcp": false})
	dhcpServer := s.AddVM("server", n, w1, 2, testsite.Allowed("0.0.0.0/0"))
	vm := s.AddVM("vm", n, w2, 11, testsite.Unconfigured, testsite.WithoutIPAddress)
	other := s.AddVM("other", n, w2, 12, testsite.WithoutIPAddress, testsite.InGroups(testsite.EgressOnly))
	s.addPolicy("Deny", 0, hosts{vm}, allTraffic...)
	s.addPolicy("Deny", 0, hosts{other}, portRule("egress", "tcp", smtpPort))
	s.startUdhcpd(dhcpServer, n, vm)
	s.Settle()
	s.expectLease(vm, foreignDomain)
	outside := endpoint{MAC: dhcpServer.MAC, IP: internetIP}
	responseTo := func(h *host) testsite.Sender {
		return func(payload []byte) error { return dhcpServer.SendUDP(outside, h.Endpoint(), 67, 68, payload) }
	}
	s.ExpectDrop("a response from outside", responseTo(vm), vm)
	s.ExpectDelivery("a response from outside that no policy denies", responseTo(other), hosts{other}, nil)
	s.ExpectDrop("a request to the outside", func(payload []byte) error { return vm.SendUDP(vm.Endpoint(), outside, 68, 67, payload) }, dhcpServer)
}

func deniedClusterIngress(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet, object{"clusterIngress": true})
	l := s.addLauncher(s.addEmptyHost("pod"), n, w1, 11, s.AddGroup(s.NewName("published"), clusterRule("TCP", testsite.TCPPort)))
	deny := s.addPolicy("Deny", 2, hosts{l.guest}, allTraffic...)
	allow := s.addPolicy("Allow", 1, hosts{l.guest}, allTraffic...)
	s.Settle()
	open := s.openFrom(l.client, 0, launcherIP)
	s.ExpectDrop("to a port without a cluster rule", func(payload []byte) error {
		return sendDatagram(s, l.client, netip.AddrPortFrom(launcherIP, testsite.UDPPort), payload)
	}, l.guest)
	s.deletePolicy(allow)
	s.expectClosed(l, open)
	s.expectClusterTrace(l.guest, false, "firewall policy "+deny+" denies TCP 22")
}

func deniedVIP(s *site) {
	red := s.AddTenant("red", vxlanOnBrInt)
	withoutVIP := s.AddVM("client", red.First, w1, 11)
	withoutMember := s.AddVM("client", red.First, w1, 12)
	member := s.AddVM("member", red.Second, w2, 21)
	vip := s.balancerOf(red.Second, member)
	s.addPolicy("Deny", 1, hosts{withoutVIP}, peerRule("egress", vip))
	s.addPolicy("Deny", 1, hosts{withoutMember}, peerRule("egress", member.Addr))
	s.Settle()
	s.ExpectConnection(withoutMember, vip, member, withoutMember.Addr)
	s.ExpectNoConnection(withoutMember, member.Addr)
	s.ExpectReach(withoutVIP, member)
	s.ExpectNoConnection(withoutVIP, vip)
}

func deniedMigration(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	peer := s.AddVM("peer", n, w2, 12)
	vm := s.addMobile(n, w1, 11)
	s.addPolicy("Deny", 1, hosts{vm.host}, portRule("ingress", "udp", testsite.UDPPort), portRule("egress", "udp", testsite.UDPPort))
	s.Settle()
	open := s.openFrom(vm.host, 0, peer.Addr)

	token := s.NewToken()
	ctx, cancel := context.WithCancel(s.Ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	sending.Go(func() {
		for pause.For(ctx, 5*time.Millisecond) {
			_ = errors.Join(vm.UDPTo(peer.Endpoint())(token), peer.UDPTo(vm.Endpoint())(token)) // the VM's link may be down
		}
	})
	s.migrate(vm, w2)
	s.NoError(open.Echo("after the migration", timeout))
	s.ExpectDrop("from the target", vm.UDPTo(peer.Endpoint()), peer)
	if got := len(peer.Received(token)) + len(vm.Received(token)); got > 0 {
		s.T.Errorf("%d denied packets arrived during the migration", got)
	}
}

// awaitDrop waits until packets no longer arrive, where refused rules keep the site from settling.
func (s *site) awaitDrop(what string, send testsite.Sender, to *host) {
	s.T.Helper()
	s.Eventually(what, func() error {
		token := s.NewToken()
		s.NoError(send(token))
		s.SendMarkers()
		if len(to.Received(token)) > 0 {
			return errors.New("the packet arrives")
		}
		return nil
	})
	s.FlushFlowCaches(s.Ctx)
	s.ExpectDrop(what, send, to)
}

func refusedDeny(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	vm := s.AddVM("vm", n, w1, 11)
	other := s.AddVM("other", n, w1, 12)
	peer := s.AddVM("peer", n, w2, 13)
	s.T.Cleanup(func() { s.NoError(s.Node(w1).Vsctl(s.Ctx, "clear", "bridge", n.Bridge, "flow_tables")) })
	for _, table := range []uint8{flow.TableFirewallRules, flow.TableFirewallPort} {
		s.Settle()
		s.ExpectReach(vm, peer)
		s.NoError(s.Node(w1).Vsctl(s.Ctx, "--", "--id=@t", "create", "flow_table", "flow_limit=0", "overflow_policy=refuse",
			"--", "set", "bridge", n.Bridge, fmt.Sprintf("flow_tables={%d=@t}", table)))
		deny := s.addPolicy("Deny", 1, hosts{vm}, portRule("egress", "udp", testsite.UDPPort))
		s.awaitDrop(fmt.Sprintf("table %d is full", table), vm.UDPTo(peer.Endpoint()), peer)
		s.ExpectNoConnection(vm, peer.Addr)
		s.ExpectReach(other, peer)
		s.deletePolicy(deny)
	}
}

// oversizedGroups gives a port more lists than one rule can hold.
func oversizedGroups(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	vm := s.AddVM("vm", n, w1, 11)
	peer := s.AddVM("peer", n, w2, 12)
	var groups []string
	for range 32 {
		var rules []object
		for last := range 128 {
			rules = append(rules, peerRule("egress", n.Address(last)))
		}
		groups = append(groups, s.AddGroup(s.NewName("large"), rules...))
	}
	s.Settle()
	s.UpdatePort(vm, object{"securityGroups": groups})
	defer s.UpdatePort(vm, object{"securityGroups": []string{testsite.AllowAll}})
	s.Eventually("the port's rules are refused", func() error {
		if r := s.Request(http.MethodGet, "/kvnet/v1/describe/port/"+vm.MAC.String(), nil); !strings.Contains(r.Body, `"refused"`) {
			return errors.New("none is")
		}
		return nil
	})
	s.addPolicy("Deny", 1, hosts{vm}, portRule("egress", "udp", testsite.UDPPort))
	s.addPolicy("Allow", 1, hosts{vm}, allTraffic...)
	s.awaitDrop("the Deny", vm.UDPTo(peer.Endpoint()), peer)
	s.ExpectReach(vm, peer)
}
