package tenants

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"strconv"

	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// The younger objects here are blue's. Their names sort before red's, so that only age can favour red.

func copiedRouter(s *site, l layout) {
	red := s.addTenant("red", l)
	redFirst, redSecond := s.addVM("red", red.first, w1, 11), s.addVM("red", red.second, w2, 21)
	s.expectSNAT(redFirst, red.router)

	first, second := s.addNetwork("blue", l, firstSubnet), s.addNetwork("blue", l, secondSubnet)
	blue := s.addRouter("blue", red.mac, first, second)
	s.expectWarning("a router with a taken MAC", blue.warnings, red.name)
	blueFirst, blueSecond := s.addVM("blue", first, w1, 11), s.addVM("blue", second, w2, 22)
	s.settle()

	s.expectSNAT(redFirst, red.router)
	s.expectSNAT(redSecond, red.router)
	s.expectReach(redFirst, redSecond)
	s.expectSNAT(blueFirst, blue)
	s.expectReach(blueFirst, blueSecond)
	s.expectNoConnection(blueFirst, redSecond.ip)
	s.expectNoConnection(redFirst, blueSecond.ip)
	s.expectDrop("from the copy to red's router MAC", blueFirst.udpTo(endpoint{red.mac, redSecond.ip}), redFirst, redSecond)
	s.expectDrop("from red to an address of the copy", redFirst.udpTo(endpoint{red.mac, blueSecond.ip}), blueFirst, blueSecond)
}

func routerMACFromOutside(s *site, l layout) {
	red, blue := s.addTenant("red", l), s.addNetwork("blue", l, firstSubnet)
	s.addRouter("blue", s.newMAC(), blue)
	inside, target := s.addVM("inside", red.first, w1, 11), s.addVM("target", red.second, w2, 21)
	stranger := s.addVM("blue", blue, w1, 77)
	machine := s.addMachine("lan", lab.SegmentProvider, stranger.ip)
	s.settle()

	viaRouter := endpoint{red.mac, target.ip}
	s.expectDelivery("from red's network", inside.udpTo(viaRouter), hosts{target}, nil)
	s.expectDrop("from the external LAN, with an inside address", s.ext.udpAs(endpoint{s.ext.mac, stranger.ip}, viaRouter), target)
	s.expectDrop("from the external LAN", s.ext.udpTo(viaRouter), target)
	s.expectDrop("from the provider LAN", machine.udpTo(viaRouter), target)
	s.expectDrop("from another tenant", stranger.udpTo(viaRouter), target)
	s.expectDrop("from the provider LAN to the outside", machine.udpTo(endpoint{red.mac, s.ext.ip}), s.ext)
}

func duplicateSegment(s *site, l layout) {
	red := s.addTenant("red", l)
	a, b := s.addVM("red", red.first, w1, 11), s.addVM("red", red.first, w2, 12)
	s.expectNoWarning("the first network with its id", red.first.warnings)
	s.expectReach(a, b)

	blue := s.addNetwork("blue", l, firstSubnet, object{"segmentId": strconv.Itoa(red.first.segment)})
	s.expectWarning("a network with a taken id", blue.warnings, red.first.id)
	s.addRouter("blue", s.newMAC(), blue)
	intruder := s.addVM("blue", blue, w1, 13)
	s.settle()

	s.expectDelivery("red's broadcast", b.udpTo(broadcast), hosts{a}, hosts{intruder})
	s.expectDrop("blue's broadcast", intruder.udpTo(broadcast), a, b)
	s.expectDrop("blue's unicast on one worker", intruder.udpTo(a.endpoint()), a)
	s.expectDrop("blue's unicast to the other worker", intruder.udpTo(b.endpoint()), b)
	s.ip(a, "neigh", "flush", "all")
	s.expectReach(a, b)
	s.expectSNAT(a, red.router)
}

func duplicateAddress(s *site, l layout) {
	red := s.addTenant("red", l)
	lowerMAC := s.newMAC()
	older := s.addVM("red", red.first, w1, 11)
	neighbour, routed := s.addVM("near", red.first, w2, 12), s.addVM("routed", red.second, w2, 21)
	younger := s.addVM("blue", red.first, w2, 11, withMAC(lowerMAC))
	s.expectWarning("a port with a taken address", younger.warnings, older.ip.String())
	s.settle()

	s.expectDrop("the younger port's gratuitous ARP", younger.gratuitousARP(older.ip), neighbour, older)
	s.expectDrop("the younger port's unicast", younger.udpTo(neighbour.endpoint()), neighbour)
	s.expectReach(neighbour, older)
	s.expectReach(routed, older)
	s.expectSNAT(older, red.router)
}

func secondFloatingIP(s *site, l layout) {
	red := s.addTenant("red", l)
	vm := s.addVM("red", red.first, w1, 11)
	older, _ := s.addFloatingIP("red", red.router, vm.name, vm.ip)
	newer, warnings := s.addFloatingIP("blue", red.router, vm.name, vm.ip)
	s.expectWarning("a second floating IP of a VM", warnings, older.String())
	s.settle()

	s.expectConnection(s.ext, older, vm, s.ext.ip)
	s.expectConnection(vm, s.ext.ip, s.ext, older)
	s.expectNoConnection(s.ext, newer)
}

func newerBalancerWaits(s *site, b *balancer) {
	client := s.addVM("client", b.clients, w1, 11)
	member := s.addMember(b, w2, 21)
	rival := s.addMember(b, w2, 22)
	s.setMembers(b, member)
	destinations := map[*host]netip.AddrPort{client: b.at(tcpPort)}
	if b.vip.Is4() { // IPv6 has no floating IPs
		floating, _ := s.addFloatingIP("fip", b.router, "", b.vip)
		destinations[s.ext] = netip.AddrPortFrom(floating, tcpPort)
	}
	expectMember := func(want *host) {
		s.t.Helper()
		s.settle()
		for from, to := range destinations {
			s.memberOf(s.hold(from, 0, to), want)
		}
	}

	name := s.newName("a") // sorts before the older one's
	newer := maps.Clone(b.body)
	maps.Copy(newer, object{"name": name, "members": []netip.Addr{rival.ip}})
	older := fmt.Sprint(b.body["name"])
	s.expectWarning("the newer load balancer", s.create("loadbalancer", name, newer), older)
	expectMember(member)

	s.write(http.MethodDelete, server.ObjectPath("loadbalancer", older), nil)
	expectMember(rival)
}
