package tenants

import (
	"fmt"
	"net/netip"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
)

// silentHolder has a machine inside a VM that only listens. No object names its address.
func silentHolder(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	n := red.First
	hypervisor := s.AddVM("hyper", n, w2, 11, testsite.Allowed(pairPrefix(n.Address(100))))
	client := s.AddVM("client", red.Second, w1, 21)
	nested := s.addNested(hypervisor, n, s.NewMAC(), 100)
	s.AddAddress(hypervisor, n.Address(101))
	s.UpdatePort(hypervisor, allowedMACs(nested.MAC))
	s.Settle()
	s.ExpectReach(client, nested)
	s.ExpectConnection(client, n.Address(101), hypervisor, client.Addr)
	isProbe := probe.IsARP(func(a probe.ARP) bool { return a.SenderIP.IsUnspecified() })
	for _, f := range hypervisor.Capture.Frames() {
		if isProbe(f.Packet()) {
			s.T.Errorf("the VM got a probe, which Windows can take for a conflict: %s", f)
		}
	}
}

// silentMove moves an address and a next hop between two VMs, which never announce them.
func silentMove(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	virtual, nextHop := red.First.Address(100), red.First.Address(101)
	both := func(v *testsite.VMSpec) { v.Port["allowedAddresses"] = []string{pairPrefix(virtual), widePrefix} }
	a, b := s.AddVM("a", red.First, w1, 11, both), s.AddVM("b", red.First, w2, 12, both)
	routed := s.AddVM("client", red.Second, w1, 21)
	s.AddAddress(a, virtual)
	s.AddAddress(a, nextHop)
	clients := []client{{"through the router", routed, virtual}}
	if !s.IPv6 {
		floating, _ := s.AddFloatingIP("fip", red.Router, b.Name, virtual)
		s.setRoutes(red, staticRoute(widePrefix, nextHop))
		s.AddAddress(a, inWidePrefix)
		clients = append(clients, client{"through the floating IP", s.Upstream, floating}, client{"by a static route", routed, inWidePrefix})
	}
	expectOwner := func(owner *host) {
		s.T.Helper()
		for _, c := range clients {
			if err := probe.Ping(s.Within(2*timeout), c.NS, c.target); err != nil {
				s.T.Fatalf("%s %s: %v", owner.Name, c.path, err)
			}
			s.ExpectConnection(c.host, c.target, owner, c.Addr)
		}
	}
	expectOwner(a)
	s.RunIP(a, "addr", "flush", "dev", "eth0")
	for _, ip := range []netip.Addr{virtual, nextHop, inWidePrefix} {
		s.AddAddress(b, ip)
	}
	expectOwner(b)
}

// firstPacketToLAN sends one datagram to each of some hosts that the gateway has never heard.
func firstPacketToLAN(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vm := s.AddVM("vm", red.First, w1, 11)
	sources := map[*host]netip.Addr{vm: vm.Addr}
	if s.IPv6 {
		s.RouteExternal6(red)
	} else {
		public := s.AddVM("public", red.First, w2, 12)
		sources = map[*host]netip.Addr{vm: red.SNAT, public: s.floatingIPOf(red, public)}
	}
	for from, source := range sources {
		machine := s.addExternalMachine()
		s.Settle()
		s.expectArrival("to the upstream router", s.NewDatagram(from, endpoint{MAC: red.MAC, IP: s.Upstream.Addr}), s.Upstream)
		token := s.NewToken()
		s.NoError(s.NewDatagram(from, endpoint{MAC: red.MAC, IP: machine.Addr}).Send(token))
		s.Eventually("the first packet of "+from.Name, func() error {
			s.SendMarkers()
			if n := len(machine.Received(token)); n != 1 {
				return fmt.Errorf("%d copies have arrived", n)
			}
			return nil
		})
		if ip := ipHeaderOf(machine.Received(token)[0].Packet()); !ip.SrcIP.Equal(source.AsSlice()) || ip.TTL != testsite.InitialTTL-1 {
			s.T.Errorf("the first packet of %s arrives with %+v, want source %s after one hop", from.Name, ip, source)
		}
		if len(s.Upstream.Received(token)) != 1 {
			s.T.Error("the upstream router did not get the packet, which is its only path without a leader")
		}
	}
}
