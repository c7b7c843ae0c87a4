package tenants

import (
	"net/http"

	"kvnet/integration/server"
)

func spoofedNeighbour(s *site, l layout) {
	red := s.addTenant("red", l)
	victim, guest := s.addVM("victim", red.first, w1, 11), s.addVM("guest", red.first, w1, 12)
	onlyVictim := inGroups(egressOnly, s.addGroup(s.newName("victim"), object{"direction": "ingress", "remoteIpPrefix": victim.ip.String() + "/32"}))
	near, far := s.addVM("near", red.first, w1, 13, onlyVictim), s.addVM("far", red.first, w2, 14, onlyVictim)
	floating, _ := s.addFloatingIP("fip", red.router, victim.name, victim.ip)
	s.settle()

	for _, target := range (hosts{near, far}) {
		s.expectDelivery("from the victim", victim.udpTo(target.endpoint()), hosts{target}, hosts{guest})
		s.expectDrop("from the guest as itself", guest.udpTo(target.endpoint()), target)
		s.expectDrop("with the victim's address", guest.udpAs(endpoint{guest.mac, victim.ip}, target.endpoint()), target)
		s.expectDrop("with the victim's MAC and address", guest.udpAs(victim.endpoint(), target.endpoint()), target)
	}
	s.expectDelivery("the guest's own ARP", guest.gratuitousARP(guest.ip), hosts{near, far}, nil)
	s.expectDrop("ARP with the victim's MAC as sender", guest.arpAs(endpoint{victim.mac, guest.ip}, guest.ip), near, far)
	s.expectDrop("ARP for the victim's address", guest.gratuitousARP(victim.ip), near, far)
	s.expectDrop("ARP for the gateway address", guest.gratuitousARP(red.first.address(1)), near, far)

	s.ip(guest, "link", "set", "eth0", "address", victim.mac.String())
	s.ip(guest, "addr", "add", victim.ip.String()+"/24", "dev", "eth0")
	impostor := *guest
	impostor.mac = victim.mac
	s.expectDrop("the victim's gratuitous ARP from the guest", impostor.gratuitousARP(victim.ip), near, far)
	s.expectDelivery("to the victim", far.udpTo(victim.endpoint()), hosts{victim}, hosts{guest})
	s.expectConnection(s.ext, floating, victim, s.ext.ip)
}

func cloneInAnotherVLAN(s *site, l layout) {
	red, blue := s.addTenant("red", l), s.addTenant("blue", l)
	original, redPeer := s.addVM("red", red.first, w1, 11), s.addVM("red", red.first, w2, 12)
	blueVMs := hosts{s.addVM("blue", blue.first, w1, 13), s.addVM("blue", blue.first, w2, 14)}
	for _, c := range []struct {
		name    string
		options []vmOption
	}{
		{"a clone with attached-mac", []vmOption{withMAC(original.mac), withoutPort}},
		{"a clone without attached-mac", []vmOption{withMAC(original.mac), withoutPort, unbound}},
	} {
		clone := s.addVM("clone", blue.first, w1, 11, c.options...)
		if r := s.request(http.MethodPost, server.NetworkingPath+"/port", portBody(clone.name, blue.first, clone.mac, clone.ip)); r.status != http.StatusConflict {
			s.t.Fatalf("the port of %s: %d %s, want 409", c.name, r.status, r.body)
		}
		s.settle()

		request := s.discover(clone)
		s.must(clone.sendDHCP(request, broadcast))
		s.expectOffer(original) // the server answers in order
		s.sendMarkers()
		for _, h := range (hosts{clone, original}) {
			if responses := h.dhcpResponses(request); len(responses) > 0 {
				s.t.Errorf("%s got a response to the DISCOVER of %s: %s", h.name, c.name, responses[0].MessageType())
			}
		}
		for _, target := range (hosts{blueVMs[0], blueVMs[1], redPeer}) {
			s.expectDrop("unicast of "+c.name, clone.udpTo(target.endpoint()), target)
		}
		s.expectDrop("broadcast of "+c.name, clone.udpTo(broadcast), blueVMs[0], blueVMs[1], redPeer, original)
		s.expectDelivery("to the original", redPeer.udpTo(original.endpoint()), hosts{original}, hosts{clone})
		s.unplug(clone)
	}
}

// unboundPort has ports with neither deviceId nor attached-mac.
func unboundPort(s *site, l layout) {
	red := s.addTenant("red", l)
	vm, peer := s.addVM("vm", red.first, w1, 11, unbound), s.addVM("peer", red.first, w2, 12, unbound)
	closed := s.addVM("closed", red.first, w1, 13, unbound, inGroups(egressOnly))
	bound := s.addVM("bound", red.first, w1, 14)
	floating, _ := s.addFloatingIP("fip", red.router, peer.name, peer.ip)
	s.settle()

	// The first two have sent nothing yet when their first packet arrives.
	s.expectReach(bound, vm)
	s.expectConnection(s.ext, floating, peer, s.ext.ip)
	s.expectReach(vm, peer)
	s.expectReach(peer, bound)
	s.expectSNAT(vm, red.router)
	s.expectOffer(vm)
	s.expectReach(closed, vm)
	s.expectNoConnection(vm, closed.ip)
	s.expectNoConnection(peer, closed.ip)
	s.FlushFlowCaches(s.ctx)
	s.expectDelivery("unicast to a VM that has sent", peer.udpTo(vm.endpoint()), hosts{vm}, hosts{closed, bound})
	s.expectDelivery("broadcast", peer.udpTo(broadcast), hosts{vm, bound}, hosts{peer})
	s.expectDrop("with another address", vm.udpAs(endpoint{vm.mac, red.first.address(99)}, peer.endpoint()), peer)
}

func unboundIntruder(s *site, l layout) {
	red := s.addTenant("red", l)
	victim := s.addVM("victim", red.first, w1, 11)
	near, far := s.addVM("near", red.first, w1, 12), s.addVM("far", red.first, w2, 13)
	intruders := hosts{
		s.addVM("local", red.first, w1, 21, unbound), s.addVM("remote", red.first, w2, 22, unbound),
		s.addVM("unknown", red.first, w1, 23, unbound, withoutPort),
	}
	s.settle()

	s.expectReach(intruders[0], victim)
	s.expectReach(intruders[1], victim)
	for _, intruder := range intruders {
		for _, peer := range (hosts{near, far}) {
			s.expectDrop(intruder.name+" as the victim", intruder.udpAs(victim.endpoint(), peer.endpoint()), peer)
			s.expectDrop(intruder.name+" broadcasts as the victim", intruder.udpAs(victim.endpoint(), broadcast), near, far)
			s.FlushFlowCaches(s.ctx)
			s.expectDelivery("to the victim", peer.udpTo(victim.endpoint()), hosts{victim}, intruders)
			s.expectDelivery("from the victim", victim.udpTo(peer.endpoint()), hosts{peer}, intruders)
		}
	}
}
