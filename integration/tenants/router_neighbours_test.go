package tenants

import (
	"fmt"
	"net/netip"

	"kvnet/integration/probe"
)

// silentHolder has a machine inside a VM that only listens. No object names its address.
func silentHolder(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	n := red.first
	hypervisor := s.addVM("hyper", n, w2, 11, allowed(pairPrefix(n.address(100))))
	client := s.addVM("client", red.second, w1, 21)
	nested := s.addNested(hypervisor, n, s.newMAC(), 100)
	s.addAddress(hypervisor, n.address(101))
	s.updatePort(hypervisor, allowedMACs(nested.mac))
	s.settle()
	s.expectReach(client, nested)
	s.expectConnection(client, n.address(101), hypervisor, client.ip)
	isProbe := probe.IsARP(func(a probe.ARP) bool { return a.SenderIP.IsUnspecified() })
	for _, f := range hypervisor.capture.Frames() {
		if isProbe(f.Packet()) {
			s.t.Errorf("the VM got a probe, which Windows can take for a conflict: %s", f)
		}
	}
}

// silentMove moves an address and a next hop between two VMs, which never announce them.
func silentMove(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	virtual, nextHop := red.first.address(100), red.first.address(101)
	both := func(v *vmSpec) { v.port["allowedAddresses"] = []string{pairPrefix(virtual), widePrefix} }
	a, b := s.addVM("a", red.first, w1, 11, both), s.addVM("b", red.first, w2, 12, both)
	routed := s.addVM("client", red.second, w1, 21)
	s.addAddress(a, virtual)
	s.addAddress(a, nextHop)
	clients := []client{{"through the router", routed, virtual}}
	if !s.ipv6 {
		floating, _ := s.addFloatingIP("fip", red.router, b.name, virtual)
		s.setRoutes(red, staticRoute(widePrefix, nextHop))
		s.addAddress(a, inWidePrefix)
		clients = append(clients, client{"through the floating IP", s.ext, floating}, client{"by a static route", routed, inWidePrefix})
	}
	expectOwner := func(owner *host) {
		s.t.Helper()
		for _, c := range clients {
			if err := probe.Ping(s.within(2*timeout), c.NS, c.target); err != nil {
				s.t.Fatalf("%s %s: %v", owner.name, c.path, err)
			}
			s.expectConnection(c.host, c.target, owner, c.ip)
		}
	}
	expectOwner(a)
	s.ip(a, "addr", "flush", "dev", "eth0")
	for _, ip := range []netip.Addr{virtual, nextHop, inWidePrefix} {
		s.addAddress(b, ip)
	}
	expectOwner(b)
}

// firstPacketToLAN sends one datagram to each of some hosts that the gateway has never heard.
func firstPacketToLAN(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vm := s.addVM("vm", red.first, w1, 11)
	sources := map[*host]netip.Addr{vm: vm.ip}
	if s.ipv6 {
		s.routeExternal6(red)
	} else {
		public := s.addVM("public", red.first, w2, 12)
		sources = map[*host]netip.Addr{vm: red.snat, public: s.floatingIPOf(red, public)}
	}
	for from, source := range sources {
		machine := s.addExternalMachine()
		s.settle()
		s.expectArrival("to the upstream router", s.newDatagram(from, endpoint{red.mac, s.ext.ip}), s.ext)
		token := s.newToken()
		s.must(s.newDatagram(from, endpoint{red.mac, machine.ip}).send(token))
		s.eventually("the first packet of "+from.name, func() error {
			s.sendMarkers()
			if n := len(machine.received(token)); n != 1 {
				return fmt.Errorf("%d copies have arrived", n)
			}
			return nil
		})
		if ip := ipHeaderOf(machine.received(token)[0].Packet()); !ip.SrcIP.Equal(source.AsSlice()) || ip.TTL != initialTTL-1 {
			s.t.Errorf("the first packet of %s arrives with %+v, want source %s after one hop", from.name, ip, source)
		}
		if len(s.ext.received(token)) != 1 {
			s.t.Error("the upstream router did not get the packet, which is its only path without a leader")
		}
	}
}
