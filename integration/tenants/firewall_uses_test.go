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
	"kvnet/integration/internal/testsite"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
)

var allIngress = object{"direction": "ingress"}

func passedToGroups(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	open := s.AddVM("open", n, w1, 11)
	closed := s.AddVM("closed", n, w1, 12, testsite.InGroups(testsite.EgressOnly))
	office := s.AddVM("office", n, w2, 13)
	stranger := s.AddVM("other", n, w2, 14)
	vms := hosts{open, closed}
	deny := s.addPolicy("Deny", 900, vms, allIngress)
	s.addPolicy("Allow", 100, vms, peerRule("ingress", office.Addr))
	pass := s.addPolicy("Pass", 100, vms, peerRule("ingress", office.Addr))
	s.addPolicy("Deny", 100, vms, portRule("ingress", "udp", testsite.UDPPort))
	s.Settle()
	s.expectVerdict(office, open, true, "firewall policy "+pass+" passes it to the security groups")
	s.expectVerdict(office, closed, false, "security group egress")
	s.expectVerdict(stranger, open, false, "firewall policy "+deny+" denies")
	s.ExpectDrop("against a Deny of the same priority", office.UDPTo(open.Endpoint()), open)
	s.ExpectReach(closed, stranger)
}

// allowedUDPServer has a client that sends from the server's port, as those of NTP do.
func allowedUDPServer(s *site) {
	const ntp = 123
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	vm := s.AddVM("vm", n, w1, 11)
	peer := s.AddVM("peer", n, w2, 12)
	s.addPolicy("Deny", 100, hosts{vm}, portRule("egress", "udp", ntp))
	s.addPolicy("Allow", 10, hosts{vm}, portRule("ingress", "udp", ntp))
	s.Settle()
	send := func(from, to *host) testsite.Sender {
		return func(payload []byte) error { return from.SendUDP(from.Endpoint(), to.Endpoint(), ntp, ntp, payload) }
	}
	s.ExpectDrop("the VM's request", send(vm, peer), peer)
	s.ExpectDelivery("the client's request", send(peer, vm), hosts{vm}, nil)
	s.ExpectDelivery("the response", send(vm, peer), hosts{peer}, nil)
}

func quarantinedStandby(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	virtual := endpoint{MAC: vrrpMAC(n), IP: n.Address(100)}
	standby := s.AddVM("b", n, w2, 12, virtualRouter(n), testsite.Allowed(n.Prefix())) // as the older one, it has the MAC at first
	master := s.AddVM("a", n, w1, 11, virtualRouter(n))
	scanner := s.AddVM("scanner", n, w1, 13)
	s.addPolicy("Deny", 10, hosts{standby}, allTraffic...)
	s.addPolicy("Allow", 5, hosts{standby}, peerRule("ingress", scanner.Addr))
	s.addPolicy("Pass", 10, hosts{standby}, allTraffic...)
	s.Settle()
	s.ExpectDrop("a claim to the address", standby.GratuitousARP(virtual.IP), scanner, master)
	s.ExpectDrop("from the virtual MAC", standby.UDPAs(virtual, scanner.Endpoint()), scanner)
	s.Settle()
	s.ExpectDelivery("to the virtual MAC", scanner.UDPTo(virtual), hosts{master}, hosts{standby})
	s.ExpectReach(scanner, standby)

	s.addPolicy("Pass", 9, hosts{standby}, object{"direction": "egress", "protocol": "vrrp"})
	s.Settle()
	s.ExpectDelivery("a claim beside an exception", standby.GratuitousARP(virtual.IP), hosts{scanner}, nil)
}

func pairUnderPolicies(s *site) {
	for name, options := range map[string]string{"own MACs": "", "a virtual MAC": "use_vmac vmac"} {
		s.run(name, true, func(s *site) {
			p := s.addFirewallPair(s.AddTenant("red", vxlanOnBrInt))
			awaitAddress := func(vm *host, want bool) {
				s.T.Helper()
				s.Eventually(vm.Name+"'s role", func() error {
					if out := s.Output(vm, "ip", "addr"); strings.Contains(out, p.address.String()+"/") != want {
						return fmt.Errorf("want master: %t, but it has %s", want, out)
					}
					return nil
				})
				s.Settle()
			}
			s.addPolicy("Deny", 900, hosts{p.a, p.b}, allIngress)
			s.addPolicy("Pass", 100, hosts{p.a, p.b}, portRule("ingress", "tcp", testsite.TCPPort), object{"direction": "ingress", "protocol": "vrrp"})
			s.Settle()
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
			s.RunIP(p.a, "addr", "flush", "scope", "global")
			awaitAddress(p.b, true)
			p.expectOwner(p.b)
		})
	}
}

// awaitUp waits until exactly some members are up, and the others down.
func (s *site) awaitUp(b *balancer, up ...*host) {
	s.T.Helper()
	s.Eventually("the members' states", func() error {
		var lb api.LoadBalancer
		s.NoError(s.Read(s.Ctx, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), &lb))
		all := s.asJSON(lb.MemberStates)
		isMissing := func(vm *host) bool { return !strings.Contains(all, fmt.Sprintf(`%q,"state":"UP"`, vm.Addr)) }
		if slices.ContainsFunc(up, isMissing) || strings.Count(all, `"DOWN"`) != len(lb.MemberStates)-len(up) {
			return fmt.Errorf("they are %s", all)
		}
		return nil
	})
	s.Settle()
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
		x.office = s.AddVM("office", x.clients, w1, 11)
		x.healthy = s.AddVM("member", x.members, w2, 21)
		x.forger = s.AddVM("dead", x.members, w1, 22, testsite.Allowed(x.members.Prefix()))
		quarantined := s.AddVM("member", x.members, w1, 23)
		for _, vm := range (hosts{x.healthy, quarantined}) {
			harness.ServeTCP(s.T, vm.NS, netip.AddrPortFrom(vm.Addr, https))
		}
		members := hosts{x.healthy, x.forger, quarantined}
		fromOffice := portRule("ingress", "tcp", https)
		fromOffice["remoteIpPrefix"] = x.clients.Prefix()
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
		gateway := endpoint{MAC: x.forger.MAC, IP: x.members.Address(1)}
		s.ExpectDrop("a neighbour's imitation of a check", segmentAs(x.forger, gateway, x.healthy.Endpoint(), layers.TCP{SrcPort: 600, DstPort: https, SYN: true}), x.healthy)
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
		if s.IPv6 {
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
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	vm := s.AddVM("vm", n, w1, 11)
	first := s.AddVM("first", n, w1, 12)
	second := s.AddVM("second", n, w2, 14)
	listOf := func(length int, peer *host) []object {
		return append(s.blocklist(length-2), peerRule("ingress", peer.Addr), peerRule("egress", peer.Addr))
	}
	name := s.addPolicy("Deny", 1, hosts{vm}, listOf(prefixes, first)...)
	expect := func(listed, other *host) {
		s.T.Helper()
		s.Settle()
		s.ExpectReach(vm, other)
		s.ExpectReach(other, vm)
		s.ExpectDrop("from a listed peer", listed.UDPTo(vm.Endpoint()), vm)
		s.ExpectDrop("to a listed peer", vm.UDPTo(listed.Endpoint()), listed)
	}
	expect(first, second)
	s.expectVerdict(vm, first, false, "firewall policy "+name+" denies")
	for _, length := range []int{prefixes, 10} {
		first, second = second, first
		s.Send(http.MethodPut, server.ObjectPath(policyKind, name),
			object{"name": name, "action": "Deny", "priority": 1, "ports": []string{vm.MAC.String()}, "rules": listOf(length, first)})
		expect(first, second)
	}
}
