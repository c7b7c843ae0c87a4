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
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/pause"
	"kvnet/internal/testenv"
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
		{"only DHCP of the network passes a Deny", dhcpUnderDeny, long, absent},
		{"cluster ingress obeys a Deny and needs a group", deniedClusterIngress, short, absent},
		{"egress rules see a VIP", deniedVIP, long, long},
		{"a Deny holds through a migration", deniedMigration, long, absent},
		{"a refused Deny closes its ports", refusedDeny, long, absent},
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
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	receiver := s.addVM("server", n, w1, 11)
	near := s.addVM("near", n, w1, 12)
	far := s.addVM("far", n, w2, 13)
	s.settle()
	s.expectReach(far, receiver)
	paths := map[string]sender{"near": near.udpTo(receiver.endpoint()), "far": far.udpTo(receiver.endpoint()), "flood": far.udpTo(broadcast)}
	s.expectNoLoss(paths, receiver, func() {
		first := s.addPolicy("Deny", 5, hosts{receiver}, portRule("egress", "tcp", smtpPort))
		s.settle()
		second := s.addPolicy("Allow", 1, hosts{receiver, near, far}, allTraffic...)
		s.settle()
		s.write(http.MethodPut, server.ObjectPath(policyKind, first),
			object{"name": first, "action": "Deny", "priority": 6, "networks": []string{n.id}, "rules": allTraffic, "log": "All"})
		s.settle()
		list := s.addPolicy("Deny", 0, hosts{receiver}, s.blocklist(listLength())...)
		s.settle()
		for _, name := range []string{list, first, second} {
			s.deletePolicy(name)
			s.settle()
		}
	})
}

// addPolicy creates a firewall policy for some VMs, and returns its name.
func (s *site) addPolicy(action string, priority int, vms hosts, rules ...object) string {
	s.t.Helper()
	name := s.newName("policy")
	var ports []string
	for _, vm := range vms {
		ports = append(ports, vm.mac.String())
	}
	s.create(policyKind, name, object{"name": name, "action": action, "priority": priority, "ports": ports, "rules": rules})
	return name
}

func (s *site) deletePolicy(name string) {
	s.t.Helper()
	s.write(http.MethodDelete, server.ObjectPath(policyKind, name), nil)
}

func portRule(direction, protocol string, port uint16) object {
	return object{"direction": direction, "protocol": protocol, "portRangeMin": port, "portRangeMax": port}
}

func peerRule(direction string, peer netip.Addr) object {
	return object{"direction": direction, "remoteIpPrefix": hostPrefix(peer)}
}

var allTraffic = []object{{"direction": "ingress"}, {"direction": "egress"}}

// expectVerdict checks whether a connection works, and that its trace agrees and contains a text.
func (s *site) expectVerdict(from, to *host, works bool, text string) {
	s.t.Helper()
	if works {
		s.expectReach(from, to)
	} else {
		s.expectNoConnection(from, to.ip)
	}
	if trace := s.trace(http.MethodGet, from.mac, to.ip); trace.Works != works || !strings.Contains(s.asJSON(trace), text) {
		s.t.Errorf("trace from %s to %s: %s, want works: %t and %q", from.name, to.name, s.asJSON(trace), works, text)
	}
}

func (s *site) asJSON(v any) string {
	s.t.Helper()
	text, err := json.Marshal(v)
	s.must(err)
	return string(text)
}

func policyOrder(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	audit := s.newName("audit")
	body := testbed.GroupBody(audit, object{"direction": "ingress", "etherType": etherType(n.address(1))})
	body["audit"] = true
	s.create("security-group", audit, body)
	vm := s.addVM("vm", n, w1, 11, inGroups(allowAll, audit))
	near := s.addVM("near", n, w1, 12)
	closed := s.addVM("closed", n, w2, 13, inGroups(egressOnly))
	audited := s.addVM("audited", n, w2, 14, inGroups(audit))
	ssh := portRule("egress", "tcp", tcpPort)
	ssh["remoteIpPrefix"] = n.prefix()
	ssh["except"] = []string{hostPrefix(audited.ip)}
	deny := s.addPolicy("Deny", 100, hosts{vm}, ssh)
	s.addPolicy("Allow", 100, hosts{vm}, peerRule("egress", near.ip))
	s.addPolicy("Allow", 99, hosts{vm}, peerRule("egress", closed.ip))
	scanner := s.addPolicy("Allow", 999, hosts{closed}, peerRule("ingress", vm.ip))
	s.settle()

	s.expectVerdict(vm, near, false, "firewall policy "+deny+" denies TCP 22")
	s.expectVerdict(near, vm, true, "security group all allows it")
	s.expectVerdict(vm, closed, true, "firewall policy "+scanner+" allows it")
	s.expectVerdict(near, closed, false, "security group egress")
	s.expectVerdict(vm, audited, true, "only audit group "+audit+" allows it")
	if trace := s.asJSON(s.trace(http.MethodGet, near.mac, vm.ip)); strings.Contains(trace, "audit group") {
		s.t.Errorf("an audit group decides although another group allows the connection: %s", trace)
	}
	s.expectDrop("from another's address, despite an Allow", vm.udpAs(endpoint{vm.mac, audited.ip}, near.endpoint()), near)

	s.deletePolicy(deny)
	s.expectReach(vm, near)
}

func quarantine(s *site) {
	n := s.addNetwork("red", vxlan, firstSubnet)
	vm := s.addVM("vm", n, w1, 11)
	peer := s.addVM("peer", n, w2, 12)
	scanner := s.addVM("scanner", n, w2, 13)
	s.settle()
	open := map[*host]*probe.Connection{peer: s.openFrom(vm, 0, peer.ip), vm: s.openFrom(peer, 0, vm.ip)}
	s.addPolicy("Deny", 10, hosts{vm}, allTraffic...)
	s.addPolicy("Allow", 0, hosts{vm}, peerRule("ingress", scanner.ip))
	s.settle()

	for receiver, c := range open {
		s.expectDrop("in an open connection", func(payload []byte) error {
			_ = c.Echo(string(payload), time.Millisecond) // it must fail
			return nil
		}, receiver)
	}
	s.expectDrop("from the server of an open connection", func(payload []byte) error {
		peer.service.Say(string(payload))
		return nil
	}, vm)
	s.expectReach(scanner, vm) // its first contact, so it needs ARP or neighbour discovery
	s.expectNoConnection(vm, scanner.ip)
	s.expectOffer(cmp.Or(vm.v4, vm))
	s.eventually("the drops count for the firewall", func() error {
		got := dropCounts{}
		for _, d := range s.traffic("port", vm.mac).Drops {
			got[d.Reason] = d.Packets
		}
		if got["firewallEgress"] == 0 || got["firewallIngress"] == 0 {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

func errorsUnderDeny(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	vm := s.addVM("vm", n, w1, 11, inGroups(s.addGroup(s.newName("none"))))
	peer := s.addVM("peer", n, w2, 12)
	s.addPolicy("Allow", 1, hosts{vm}, portRule("ingress", "udp", udpPort), portRule("egress", "udp", udpPort))
	s.addPolicy("Deny", 2, hosts{vm}, allTraffic...)
	s.settle()
	s.expectICMPError("a request", s.newDatagram(vm, peer.endpoint()), portUnreachableAt(peer.ip))
	request := s.expectArrival("a request", s.newDatagram(peer, vm.endpoint()), vm)
	s.expectICMPError("a reply", request.response(vm), portUnreachableAt(peer.ip))
}

func deniedFloods(s *site) {
	n := s.addNetwork("red", vlan, firstSubnet)
	everybody := broadcast
	if s.ipv6 {
		everybody = allNodes
	}
	sender := s.addVM("sender", n, w2, 11)
	denied := s.addVM("denied", n, w1, 12)
	later := s.addVM("later", n, w1, 13)
	admitted := s.addVM("admit", n, w1, 14, inGroups(egressOnly))
	loose := s.addVM("loose", n, w1, 15, unbound)
	other := s.addVM("other", n, w1, 16, unbound)
	s.addPolicy("Deny", 5, hosts{denied}, portRule("ingress", "udp", udpPort), portRule("egress", "udp", udpPort))
	s.addPolicy("Allow", 1, hosts{admitted, other}, portRule("ingress", "udp", udpPort))
	s.settle()
	s.expectDelivery("a flood", sender.udpTo(everybody), hosts{later, admitted, loose, other}, hosts{denied})
	s.expectDrop("a denied sender's flood", denied.udpTo(everybody), later, sender)

	s.addPolicy("Deny", 5, hosts{loose}, portRule("ingress", "udp", udpPort))
	s.settle()
	s.expectDelivery("a flood that one unbound port may not get", sender.udpTo(everybody), hosts{later}, hosts{loose})
	s.expectReach(sender, loose)
}

func dhcpUnderDeny(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet, object{"dhcp": false})
	dhcpServer := s.addVM("server", n, w1, 2, allowed("0.0.0.0/0"))
	vm := s.addVM("vm", n, w2, 11, unconfigured, withoutIPAddress)
	other := s.addVM("other", n, w2, 12, withoutIPAddress, inGroups(egressOnly))
	s.addPolicy("Deny", 0, hosts{vm}, allTraffic...)
	s.addPolicy("Deny", 0, hosts{other}, portRule("egress", "tcp", smtpPort))
	s.startUdhcpd(dhcpServer, n, vm)
	s.settle()
	s.expectLease(vm, foreignDomain)
	outside := endpoint{dhcpServer.mac, internetIP}
	responseTo := func(h *host) sender {
		return func(payload []byte) error { return dhcpServer.sendUDP(outside, h.endpoint(), 67, 68, payload) }
	}
	s.expectDrop("a response from outside", responseTo(vm), vm)
	s.expectDelivery("a response from outside that no policy denies", responseTo(other), hosts{other}, nil)
	s.expectDrop("a request to the outside", func(payload []byte) error { return vm.sendUDP(vm.endpoint(), outside, 68, 67, payload) }, dhcpServer)
}

func deniedClusterIngress(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet, object{"clusterIngress": true})
	l := s.addLauncher(s.addEmptyHost("pod"), n, w1, 11, s.addGroup(s.newName("published"), clusterRule("TCP", tcpPort)))
	deny := s.addPolicy("Deny", 2, hosts{l.guest}, allTraffic...)
	allow := s.addPolicy("Allow", 1, hosts{l.guest}, allTraffic...)
	s.settle()
	open := s.openFrom(l.client, 0, launcherIP)
	s.expectDrop("to a port without a cluster rule", func(payload []byte) error {
		return sendDatagram(s, l.client, netip.AddrPortFrom(launcherIP, udpPort), payload)
	}, l.guest)
	s.deletePolicy(allow)
	s.expectClosed(l, open)
	s.expectClusterTrace(l.guest, false, "firewall policy "+deny+" denies TCP 22")
}

func deniedVIP(s *site) {
	red := s.addTenant("red", vxlanOnBrInt)
	withoutVIP := s.addVM("client", red.first, w1, 11)
	withoutMember := s.addVM("client", red.first, w1, 12)
	member := s.addVM("member", red.second, w2, 21)
	vip := s.balancerOf(red.second, member)
	s.addPolicy("Deny", 1, hosts{withoutVIP}, peerRule("egress", vip))
	s.addPolicy("Deny", 1, hosts{withoutMember}, peerRule("egress", member.ip))
	s.settle()
	s.expectConnection(withoutMember, vip, member, withoutMember.ip)
	s.expectNoConnection(withoutMember, member.ip)
	s.expectReach(withoutVIP, member)
	s.expectNoConnection(withoutVIP, vip)
}

func deniedMigration(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	peer := s.addVM("peer", n, w2, 12)
	vm := s.addMobile(n, w1, 11)
	s.addPolicy("Deny", 1, hosts{vm.host}, portRule("ingress", "udp", udpPort), portRule("egress", "udp", udpPort))
	s.settle()
	open := s.openFrom(vm.host, 0, peer.ip)

	token := s.newToken()
	ctx, cancel := context.WithCancel(s.ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	sending.Go(func() {
		for pause.For(ctx, 5*time.Millisecond) {
			_ = errors.Join(vm.udpTo(peer.endpoint())(token), peer.udpTo(vm.endpoint())(token)) // the VM's link may be down
		}
	})
	s.migrate(vm, w2)
	s.must(open.Echo("after the migration", timeout))
	s.expectDrop("from the target", vm.udpTo(peer.endpoint()), peer)
	if got := len(peer.received(token)) + len(vm.received(token)); got > 0 {
		s.t.Errorf("%d denied packets arrived during the migration", got)
	}
}

// awaitDrop waits until packets no longer arrive, where refused rules keep the site from settling.
func (s *site) awaitDrop(what string, send sender, to *host) {
	s.t.Helper()
	s.eventually(what, func() error {
		token := s.newToken()
		s.must(send(token))
		s.sendMarkers()
		if len(to.received(token)) > 0 {
			return errors.New("the packet arrives")
		}
		return nil
	})
	s.FlushFlowCaches(s.ctx)
	s.expectDrop(what, send, to)
}

func refusedDeny(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	vm := s.addVM("vm", n, w1, 11)
	other := s.addVM("other", n, w1, 12)
	peer := s.addVM("peer", n, w2, 13)
	s.t.Cleanup(func() { s.must(s.Node(w1).Vsctl(s.ctx, "clear", "bridge", n.bridge, "flow_tables")) })
	for _, table := range []uint8{flow.TableFirewallRules, flow.TableFirewallPort} {
		s.settle()
		s.expectReach(vm, peer)
		s.must(s.Node(w1).Vsctl(s.ctx, "--", "--id=@t", "create", "flow_table", "flow_limit=0", "overflow_policy=refuse",
			"--", "set", "bridge", n.bridge, fmt.Sprintf("flow_tables={%d=@t}", table)))
		deny := s.addPolicy("Deny", 1, hosts{vm}, portRule("egress", "udp", udpPort))
		s.awaitDrop(fmt.Sprintf("table %d is full", table), vm.udpTo(peer.endpoint()), peer)
		s.expectNoConnection(vm, peer.ip)
		s.expectReach(other, peer)
		s.deletePolicy(deny)
	}
}

// oversizedGroups gives a port more lists than one rule can hold.
func oversizedGroups(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	vm := s.addVM("vm", n, w1, 11)
	peer := s.addVM("peer", n, w2, 12)
	var groups []string
	for range 32 {
		var rules []object
		for last := range 128 {
			rules = append(rules, peerRule("egress", n.address(last)))
		}
		groups = append(groups, s.addGroup(s.newName("large"), rules...))
	}
	s.settle()
	s.updatePort(vm, object{"securityGroups": groups})
	defer s.updatePort(vm, object{"securityGroups": []string{allowAll}})
	s.eventually("the port's rules are refused", func() error {
		if r := s.request(http.MethodGet, "/kvnet/v1/describe/port/"+vm.mac.String(), nil); !strings.Contains(r.body, `"refused"`) {
			return errors.New("none is")
		}
		return nil
	})
	s.addPolicy("Deny", 1, hosts{vm}, portRule("egress", "udp", udpPort))
	s.addPolicy("Allow", 1, hosts{vm}, allTraffic...)
	s.awaitDrop("the Deny", vm.udpTo(peer.endpoint()), peer)
	s.expectReach(vm, peer)
}
