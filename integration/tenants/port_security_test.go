package tenants

import (
	"net/http"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/server"
)

func spoofedNeighbour(s *site, l layout) {
	red := s.AddTenant("red", l)
	victim, guest := s.AddVM("victim", red.First, w1, 11), s.AddVM("guest", red.First, w1, 12)
	onlyVictim := testsite.InGroups(testsite.EgressOnly, s.AddGroup(s.NewName("victim"), object{"direction": "ingress", "remoteIpPrefix": victim.Addr.String() + "/32"}))
	near, far := s.AddVM("near", red.First, w1, 13, onlyVictim), s.AddVM("far", red.First, w2, 14, onlyVictim)
	floating, _ := s.AddFloatingIP("fip", red.Router, victim.Name, victim.Addr)
	s.Settle()

	for _, target := range (hosts{near, far}) {
		s.ExpectDelivery("from the victim", victim.UDPTo(target.Endpoint()), hosts{target}, hosts{guest})
		s.ExpectDrop("from the guest as itself", guest.UDPTo(target.Endpoint()), target)
		s.ExpectDrop("with the victim's address", guest.UDPAs(endpoint{MAC: guest.MAC, IP: victim.Addr}, target.Endpoint()), target)
		s.ExpectDrop("with the victim's MAC and address", guest.UDPAs(victim.Endpoint(), target.Endpoint()), target)
	}
	s.ExpectDelivery("the guest's own ARP", guest.GratuitousARP(guest.Addr), hosts{near, far}, nil)
	s.ExpectDrop("ARP with the victim's MAC as sender", guest.ARPAs(endpoint{MAC: victim.MAC, IP: guest.Addr}, guest.Addr), near, far)
	s.ExpectDrop("ARP for the victim's address", guest.GratuitousARP(victim.Addr), near, far)
	s.ExpectDrop("ARP for the gateway address", guest.GratuitousARP(red.First.Address(1)), near, far)

	s.RunIP(guest, "link", "set", "eth0", "address", victim.MAC.String())
	s.RunIP(guest, "addr", "add", victim.Addr.String()+"/24", "dev", "eth0")
	impostor := *guest
	impostor.MAC = victim.MAC
	s.ExpectDrop("the victim's gratuitous ARP from the guest", impostor.GratuitousARP(victim.Addr), near, far)
	s.ExpectDelivery("to the victim", far.UDPTo(victim.Endpoint()), hosts{victim}, hosts{guest})
	s.ExpectConnection(s.Upstream, floating, victim, s.Upstream.Addr)
}

func cloneInAnotherVLAN(s *site, l layout) {
	red, blue := s.AddTenant("red", l), s.AddTenant("blue", l)
	original, redPeer := s.AddVM("red", red.First, w1, 11), s.AddVM("red", red.First, w2, 12)
	blueVMs := hosts{s.AddVM("blue", blue.First, w1, 13), s.AddVM("blue", blue.First, w2, 14)}
	for _, c := range []struct {
		name    string
		options []testsite.VMOption
	}{
		{"a clone with attached-mac", []testsite.VMOption{testsite.WithMAC(original.MAC), testsite.WithoutPort}},
		{"a clone without attached-mac", []testsite.VMOption{testsite.WithMAC(original.MAC), testsite.WithoutPort, testsite.Unbound}},
	} {
		clone := s.AddVM("clone", blue.First, w1, 11, c.options...)
		if r := s.Request(http.MethodPost, server.NetworkingPath+"/port", testsite.PortBody(clone.Name, blue.First, clone.MAC, clone.Addr)); r.Status != http.StatusConflict {
			s.T.Fatalf("the port of %s: %d %s, want 409", c.name, r.Status, r.Body)
		}
		s.Settle()

		request := s.discover(clone)
		s.NoError(sendDHCP(clone, request, testsite.Broadcast))
		s.expectOffer(original) // the server answers in order
		s.SendMarkers()
		for _, h := range (hosts{clone, original}) {
			if responses := dhcpResponses(h, request); len(responses) > 0 {
				s.T.Errorf("%s got a response to the DISCOVER of %s: %s", h.Name, c.name, responses[0].MessageType())
			}
		}
		for _, target := range (hosts{blueVMs[0], blueVMs[1], redPeer}) {
			s.ExpectDrop("unicast of "+c.name, clone.UDPTo(target.Endpoint()), target)
		}
		s.ExpectDrop("broadcast of "+c.name, clone.UDPTo(testsite.Broadcast), blueVMs[0], blueVMs[1], redPeer, original)
		s.ExpectDelivery("to the original", redPeer.UDPTo(original.Endpoint()), hosts{original}, hosts{clone})
		s.Unplug(clone)
	}
}

// unboundPort has ports with neither deviceId nor attached-mac.
func unboundPort(s *site, l layout) {
	red := s.AddTenant("red", l)
	vm, peer := s.AddVM("vm", red.First, w1, 11, testsite.Unbound), s.AddVM("peer", red.First, w2, 12, testsite.Unbound)
	closed := s.AddVM("closed", red.First, w1, 13, testsite.Unbound, testsite.InGroups(testsite.EgressOnly))
	bound := s.AddVM("bound", red.First, w1, 14)
	floating, _ := s.AddFloatingIP("fip", red.Router, peer.Name, peer.Addr)
	s.Settle()

	// The first two have sent nothing yet when their first packet arrives.
	s.ExpectReach(bound, vm)
	s.ExpectConnection(s.Upstream, floating, peer, s.Upstream.Addr)
	s.ExpectReach(vm, peer)
	s.ExpectReach(peer, bound)
	s.ExpectSNAT(vm, red.Router)
	s.expectOffer(vm)
	s.ExpectReach(closed, vm)
	s.ExpectNoConnection(vm, closed.Addr)
	s.ExpectNoConnection(peer, closed.Addr)
	s.FlushFlowCaches(s.Ctx)
	s.ExpectDelivery("unicast to a VM that has sent", peer.UDPTo(vm.Endpoint()), hosts{vm}, hosts{closed, bound})
	s.ExpectDelivery("broadcast", peer.UDPTo(testsite.Broadcast), hosts{vm, bound}, hosts{peer})
	s.ExpectDrop("with another address", vm.UDPAs(endpoint{MAC: vm.MAC, IP: red.First.Address(99)}, peer.Endpoint()), peer)
}

func unboundIntruder(s *site, l layout) {
	red := s.AddTenant("red", l)
	victim := s.AddVM("victim", red.First, w1, 11)
	near, far := s.AddVM("near", red.First, w1, 12), s.AddVM("far", red.First, w2, 13)
	intruders := hosts{
		s.AddVM("local", red.First, w1, 21, testsite.Unbound), s.AddVM("remote", red.First, w2, 22, testsite.Unbound),
		s.AddVM("unknown", red.First, w1, 23, testsite.Unbound, testsite.WithoutPort),
	}
	s.Settle()

	s.ExpectReach(intruders[0], victim)
	s.ExpectReach(intruders[1], victim)
	for _, intruder := range intruders {
		for _, peer := range (hosts{near, far}) {
			s.ExpectDrop(intruder.Name+" as the victim", intruder.UDPAs(victim.Endpoint(), peer.Endpoint()), peer)
			s.ExpectDrop(intruder.Name+" broadcasts as the victim", intruder.UDPAs(victim.Endpoint(), testsite.Broadcast), near, far)
			s.FlushFlowCaches(s.Ctx)
			s.ExpectDelivery("to the victim", peer.UDPTo(victim.Endpoint()), hosts{victim}, intruders)
			s.ExpectDelivery("from the victim", victim.UDPTo(peer.Endpoint()), hosts{peer}, intruders)
		}
	}
}
