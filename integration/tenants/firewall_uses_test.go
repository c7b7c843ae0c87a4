package tenants

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/server"
	"kvnet/internal/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
)

var allIngress = object{"direction": "ingress"}

func passedToGroups(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	open := s.addVM("open", n, w1, 11)
	closed := s.addVM("closed", n, w1, 12, inGroups(egressOnly))
	office := s.addVM("office", n, w2, 13)
	stranger := s.addVM("other", n, w2, 14)
	vms := hosts{open, closed}
	deny := s.addPolicy("Deny", 900, vms, allIngress)
	s.addPolicy("Allow", 100, vms, peerRule("ingress", office.ip))
	pass := s.addPolicy("Pass", 100, vms, peerRule("ingress", office.ip))
	s.addPolicy("Deny", 100, vms, portRule("ingress", "udp", udpPort))
	s.settle()
	s.expectVerdict(office, open, true, "firewall policy "+pass+" passes it to the security groups")
	s.expectVerdict(office, closed, false, "security group egress")
	s.expectVerdict(stranger, open, false, "firewall policy "+deny+" denies")
	s.expectDrop("against a Deny of the same priority", office.udpTo(open.endpoint()), open)
	s.expectReach(closed, stranger)
}

// allowedUDPServer has a client that sends from the server's port, as those of NTP do.
func allowedUDPServer(s *site) {
	const ntp = 123
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	vm := s.addVM("vm", n, w1, 11)
	peer := s.addVM("peer", n, w2, 12)
	s.addPolicy("Deny", 100, hosts{vm}, portRule("egress", "udp", ntp))
	s.addPolicy("Allow", 10, hosts{vm}, portRule("ingress", "udp", ntp))
	s.settle()
	send := func(from, to *host) sender {
		return func(payload []byte) error { return from.sendUDP(from.endpoint(), to.endpoint(), ntp, ntp, payload) }
	}
	s.expectDrop("the VM's request", send(vm, peer), peer)
	s.expectDelivery("the client's request", send(peer, vm), hosts{vm}, nil)
	s.expectDelivery("the response", send(vm, peer), hosts{peer}, nil)
}

func quarantinedStandby(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	virtual := endpoint{vrrpMAC(n), n.address(100)}
	standby := s.addVM("b", n, w2, 12, virtualRouter(n), allowed(n.prefix())) // as the older one, it has the MAC at first
	master := s.addVM("a", n, w1, 11, virtualRouter(n))
	scanner := s.addVM("scanner", n, w1, 13)
	s.addPolicy("Deny", 10, hosts{standby}, allTraffic...)
	s.addPolicy("Allow", 5, hosts{standby}, peerRule("ingress", scanner.ip))
	s.addPolicy("Pass", 10, hosts{standby}, allTraffic...)
	s.settle()
	s.expectDrop("a claim to the address", standby.gratuitousARP(virtual.ip), scanner, master)
	s.expectDrop("from the virtual MAC", standby.udpAs(virtual, scanner.endpoint()), scanner)
	s.settle()
	s.expectDelivery("to the virtual MAC", scanner.udpTo(virtual), hosts{master}, hosts{standby})
	s.expectReach(scanner, standby)

	s.addPolicy("Pass", 9, hosts{standby}, object{"direction": "egress", "protocol": "vrrp"})
	s.settle()
	s.expectDelivery("a claim beside an exception", standby.gratuitousARP(virtual.ip), hosts{scanner}, nil)
}

func pairUnderPolicies(s *site) {
	for name, options := range map[string]string{"own MACs": "", "a virtual MAC": "use_vmac vmac"} {
		s.run(name, true, func(s *site) {
			p := s.addFirewallPair(s.addTenant("red", vxlanOnBrInt))
			awaitAddress := func(vm *host, want bool) {
				s.t.Helper()
				s.eventually(vm.name+"'s role", func() error {
					if out := s.output(vm, "ip", "addr"); strings.Contains(out, p.address.String()+"/") != want {
						return fmt.Errorf("want master: %t, but it has %s", want, out)
					}
					return nil
				})
				s.settle()
			}
			s.addPolicy("Deny", 900, hosts{p.a, p.b}, allIngress)
			s.addPolicy("Pass", 100, hosts{p.a, p.b}, portRule("ingress", "tcp", tcpPort), object{"direction": "ingress", "protocol": "vrrp"})
			s.settle()
			killMaster := p.startKeepalived(p.a, 200, options)
			awaitAddress(p.a, true)
			p.startKeepalived(p.b, 100, options)
			p.expectOwner(p.a)

			for _, roles := range []hosts{{p.b, p.a}, {p.a, p.b}} {
				quarantine := s.addPolicy("Deny", 0, roles[:1], allTraffic...)
				awaitAddress(p.b, true)
				p.expectOwner(roles[1])
				s.deletePolicy(quarantine)
				awaitAddress(p.b, false)
				p.expectOwner(p.a)
			}

			killMaster()
			s.ip(p.a, "addr", "flush", "scope", "global")
			awaitAddress(p.b, true)
			p.expectOwner(p.b)
		})
	}
}

// awaitUp waits until exactly some members are up, and the others down.
func (s *site) awaitUp(b *balancer, up ...*host) {
	s.t.Helper()
	s.eventually("the members' states", func() error {
		var lb api.LoadBalancer
		s.must(s.Read(s.ctx, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), &lb))
		all := s.asJSON(lb.MemberStates)
		isMissing := func(vm *host) bool { return !strings.Contains(all, fmt.Sprintf(`%q,"state":"UP"`, vm.ip)) }
		if slices.ContainsFunc(up, isMissing) || strings.Count(all, `"DOWN"`) != len(lb.MemberStates)-len(up) {
			return fmt.Errorf("they are %s", all)
		}
		return nil
	})
	s.settle()
}

func checksUnderDefaultDeny(s *site) {
	const https = 443
	type team struct {
		*balancer
		office, healthy, forger *host
	}
	var teams []team
	for _, name := range []string{"red", "blue"} {
		x := team{balancer: s.newBalancer(name, layoutPair{vxlanOnBrInt, vxlanOnBrInt})}
		x.office = s.addVM("office", x.clients, w1, 11)
		x.healthy = s.addVM("member", x.members, w2, 21)
		x.forger = s.addVM("dead", x.members, w1, 22, allowed(x.members.prefix()))
		quarantined := s.addVM("member", x.members, w1, 23)
		for _, vm := range (hosts{x.healthy, quarantined}) {
			harness.ServeTCP(s.t, vm.NS, netip.AddrPortFrom(vm.ip, https))
		}
		members := hosts{x.healthy, x.forger, quarantined}
		fromOffice := portRule("ingress", "tcp", https)
		fromOffice["remoteIpPrefix"] = x.clients.prefix()
		s.addPolicy("Deny", 900, members, allIngress)
		s.addPolicy("Pass", 100, members, fromOffice)
		s.addPolicy("Deny", 0, hosts{quarantined}, allTraffic...)
		x.body["rules"] = []object{{"protocol": "TCP", "portRangeMin": https, "portRangeMax": https}}
		x.body["healthCheck"] = object{"type": "TCP", "port": https, "interval": 1, "timeout": 1, "unhealthyAfter": 3, "healthyAfter": 1}
		s.setMembers(x.balancer, members...)
		teams = append(teams, x)
	}
	for _, x := range teams {
		s.awaitUp(x.balancer, x.healthy)
		for range 10 {
			s.hold(x.office, 0, x.at(https))
		}
		gateway := endpoint{x.forger.mac, x.members.address(1)}
		s.expectDrop("a neighbour's imitation of a check", x.forger.segmentAs(gateway, x.healthy.endpoint(), layers.TCP{SrcPort: 600, DstPort: https, SYN: true}), x.healthy)
	}
}

// shortestLongList is just long enough to count as a long list.
const shortestLongList = model.MaxFirewallPeers + 10

// listLength is that of a long policy.
func listLength() int {
	if testing.Short() {
		return shortestLongList
	}
	return model.MaxFirewallPrefixes
}

// blocklist returns rules of both directions for prefixes of several lengths, which contain no host of the site.
func (s *site) blocklist(length int) (rules []object) {
	for i := range length {
		prefix := netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(11 + i%80), byte(i / 80)}), 24+i%9)
		if s.ipv6 {
			prefix = netip.PrefixFrom(netip.AddrFrom16([16]byte{0x2a, byte(i), byte(i >> 8)}), 32+8*(i%9))
		}
		rules = append(rules, object{"direction": []string{"ingress", "egress"}[i%2], "remoteIpPrefix": prefix})
	}
	return rules
}

// TestTheLongestList runs alone, because under the race detector a write of this size takes much of the server's timeout.
func TestTheLongestList(t *testing.T) {
	harness.Long(t)
	testenv.Alone(t)
	s := newSite(t)
	longest := func(s *site) { deniesOnlyListed(s, model.MaxFirewallPrefixes) }
	s.run("IPv4", false, longest)
	s.overIPv6()
	s.run("IPv6", false, longest)
}

func longList(s *site) { deniesOnlyListed(s, shortestLongList) }

func deniesOnlyListed(s *site, prefixes int) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	vm := s.addVM("vm", n, w1, 11)
	first := s.addVM("first", n, w1, 12)
	second := s.addVM("second", n, w2, 14)
	listOf := func(length int, peer *host) []object {
		return append(s.blocklist(length-2), peerRule("ingress", peer.ip), peerRule("egress", peer.ip))
	}
	name := s.addPolicy("Deny", 1, hosts{vm}, listOf(prefixes, first)...)
	expect := func(listed, other *host) {
		s.t.Helper()
		s.settle()
		s.expectReach(vm, other)
		s.expectReach(other, vm)
		s.expectDrop("from a listed peer", listed.udpTo(vm.endpoint()), vm)
		s.expectDrop("to a listed peer", vm.udpTo(listed.endpoint()), listed)
	}
	expect(first, second)
	s.expectVerdict(vm, first, false, "firewall policy "+name+" denies")
	for _, length := range []int{prefixes, 10} {
		first, second = second, first
		s.write(http.MethodPut, server.ObjectPath(policyKind, name),
			object{"name": name, "action": "Deny", "priority": 1, "ports": []string{vm.mac.String()}, "rules": listOf(length, first)})
		expect(first, second)
	}
}
