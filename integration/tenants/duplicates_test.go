package tenants

import (
	"fmt"
	"maps"
	"net/netip"
	"strconv"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
)

// The younger objects here are blue's. Their names sort before red's, so that only age can favour red.

func copiedRouter(s *site, l layout) {
	red := s.AddTenant("red", l)
	redFirst, redSecond := s.AddVM("red", red.First, w1, 11), s.AddVM("red", red.Second, w2, 21)
	s.ExpectSNAT(redFirst, red.Router)

	first, second := s.AddNetwork("blue", l, testsite.FirstSubnet), s.AddNetwork("blue", l, testsite.SecondSubnet)
	blue := s.AddRouter("blue", red.MAC, first, second)
	s.ExpectWarning("a router with a taken MAC", blue.Warnings, red.Name)
	blueFirst, blueSecond := s.AddVM("blue", first, w1, 11), s.AddVM("blue", second, w2, 22)
	s.Settle()

	s.ExpectSNAT(redFirst, red.Router)
	s.ExpectSNAT(redSecond, red.Router)
	s.ExpectReach(redFirst, redSecond)
	s.ExpectSNAT(blueFirst, blue)
	s.ExpectReach(blueFirst, blueSecond)
	s.ExpectNoConnection(blueFirst, redSecond.Addr)
	s.ExpectNoConnection(redFirst, blueSecond.Addr)
	s.ExpectDrop("from the copy to red's router MAC", blueFirst.UDPTo(endpoint{MAC: red.MAC, IP: redSecond.Addr}), redFirst, redSecond)
	s.ExpectDrop("from red to an address of the copy", redFirst.UDPTo(endpoint{MAC: red.MAC, IP: blueSecond.Addr}), blueFirst, blueSecond)
}

func routerMACFromOutside(s *site, l layout) {
	red, blue := s.AddTenant("red", l), s.AddNetwork("blue", l, testsite.FirstSubnet)
	s.AddRouter("blue", s.NewMAC(), blue)
	inside, target := s.AddVM("inside", red.First, w1, 11), s.AddVM("target", red.Second, w2, 21)
	stranger := s.AddVM("blue", blue, w1, 77)
	machine := s.AddMachine("lan", lab.SegmentProvider, stranger.Addr)
	s.Settle()

	viaRouter := endpoint{MAC: red.MAC, IP: target.Addr}
	s.ExpectDelivery("from red's network", inside.UDPTo(viaRouter), hosts{target}, nil)
	s.ExpectDrop("from the external LAN, with an inside address", s.Upstream.UDPAs(endpoint{MAC: s.Upstream.MAC, IP: stranger.Addr}, viaRouter), target)
	s.ExpectDrop("from the external LAN", s.Upstream.UDPTo(viaRouter), target)
	s.ExpectDrop("from the provider LAN", machine.UDPTo(viaRouter), target)
	s.ExpectDrop("from another tenant", stranger.UDPTo(viaRouter), target)
	s.ExpectDrop("from the provider LAN to the outside", machine.UDPTo(endpoint{MAC: red.MAC, IP: s.Upstream.Addr}), s.Upstream)
}

func duplicateSegment(s *site, l layout) {
	red := s.AddTenant("red", l)
	a, b := s.AddVM("red", red.First, w1, 11), s.AddVM("red", red.First, w2, 12)
	s.ExpectNoWarning("the first network with its id", red.First.Warnings)
	s.ExpectReach(a, b)

	blue := s.AddNetwork("blue", l, testsite.FirstSubnet, object{"segmentId": strconv.Itoa(red.First.Segment)})
	s.ExpectWarning("a network with a taken id", blue.Warnings, red.First.ID)
	s.WithConflicts().AddRouter("blue", s.NewMAC(), blue)
	intruder := s.AddVM("blue", blue, w1, 13)
	s.Settle()

	s.ExpectDelivery("red's broadcast", b.UDPTo(testsite.Broadcast), hosts{a}, hosts{intruder})
	s.ExpectDrop("blue's broadcast", intruder.UDPTo(testsite.Broadcast), a, b)
	s.ExpectDrop("blue's unicast on one worker", intruder.UDPTo(a.Endpoint()), a)
	s.ExpectDrop("blue's unicast to the other worker", intruder.UDPTo(b.Endpoint()), b)
	s.RunIP(a, "neigh", "flush", "all")
	s.ExpectReach(a, b)
	s.ExpectSNAT(a, red.Router)
}

func duplicateAddress(s *site, l layout) {
	red := s.AddTenant("red", l)
	lowerMAC := s.NewMAC()
	older := s.AddVM("red", red.First, w1, 11)
	neighbour, routed := s.AddVM("near", red.First, w2, 12), s.AddVM("routed", red.Second, w2, 21)
	younger := s.WithConflicts().AddVM("blue", red.First, w2, 11, testsite.WithMAC(lowerMAC))
	s.ExpectWarning("a port with a taken address", younger.Warnings, older.Addr.String())
	s.Settle()

	s.ExpectDrop("the younger port's gratuitous ARP", younger.GratuitousARP(older.Addr), neighbour, older)
	s.ExpectDrop("the younger port's unicast", younger.UDPTo(neighbour.Endpoint()), neighbour)
	s.ExpectReach(neighbour, older)
	s.ExpectReach(routed, older)
	s.ExpectSNAT(older, red.Router)
}

func secondFloatingIP(s *site, l layout) {
	red := s.AddTenant("red", l)
	vm := s.AddVM("red", red.First, w1, 11)
	older, _ := s.AddFloatingIP("red", red.Router, vm.Name, vm.Addr)
	newer, warnings := s.WithConflicts().AddFloatingIP("blue", red.Router, vm.Name, vm.Addr)
	s.ExpectWarning("a second floating IP of a VM", warnings, older.String())
	s.Settle()

	s.ExpectConnection(s.Upstream, older, vm, s.Upstream.Addr)
	s.ExpectConnection(vm, s.Upstream.Addr, s.Upstream, older)
	s.ExpectNoConnection(s.Upstream, newer)
}

func newerBalancerWaits(s *site, b *balancer) {
	client := s.AddVM("client", b.clients, w1, 11)
	member := s.addMember(b, w2, 21)
	rival := s.addMember(b, w2, 22)
	s.setMembers(b, member)
	destinations := map[*host]netip.AddrPort{client: b.at(testsite.TCPPort)}
	if b.vip.Is4() { // IPv6 has no floating IPs
		floating, _ := s.AddFloatingIP("fip", b.Router, "", b.vip)
		destinations[s.Upstream] = netip.AddrPortFrom(floating, testsite.TCPPort)
	}
	expectMember := func(want *host) {
		s.T.Helper()
		s.Settle()
		for from, to := range destinations {
			s.memberOf(s.hold(from, 0, to), want)
		}
	}

	name := s.NewName("a") // sorts before the older one's
	newer := maps.Clone(b.body)
	maps.Copy(newer, object{"name": name, "members": []netip.Addr{rival.Addr}})
	older := fmt.Sprint(b.body["name"])
	s.ExpectWarning("the newer load balancer", s.WithConflicts().Add("loadbalancer", name, newer), older)
	expectMember(member)

	s.Delete("loadbalancer", older)
	expectMember(rival)
}
