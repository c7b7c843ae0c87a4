package tenants

import (
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/probe"
)

// widenedPrefix has guests that keep their /24 after the network has become a /23.
func widenedPrefix(s *site, l layoutPair) {
	red, alone := s.addMixedTenant("red", l), s.AddNetwork("blue", l.first, testsite.FirstSubnet)
	name := s.NewName("blue")
	s.Add("router", name, object{"name": name, "mac": s.NewMAC().String(), "internal": []string{alone.ID}})
	widen := func(n *testsite.Network) (old, added hosts) {
		old = hosts{s.AddVM("old", n, w1, 11), s.AddVM("old", n, w2, 12)}
		n.Body["cidr"] = n.Subnet + ".0/23"
		s.Update("network", n.ID, n.Body)
		half := *n
		half.Subnet = "10.10.1"
		newMask := func(v *testsite.VMSpec) {
			v.Guest.Address, v.Guest.Gateway = v.Guest.Address[:len(v.Guest.Address)-len("24")]+"23", n.Address(1).String()
		}
		return old, hosts{s.AddVM("new", &half, w1, 11, newMask), s.AddVM("closed", &half, w2, 12, newMask, testsite.InGroups(testsite.EgressOnly))}
	}
	redOld, redNew := widen(red.First)
	blueOld, blueNew := widen(alone)
	s.Settle()

	for _, t := range []struct{ old, added hosts }{{redOld, redNew}, {blueOld, blueNew}} {
		for _, old := range t.old {
			s.ExpectReach(old, t.added[0])
			s.ExpectNoConnection(old, t.added[1].Addr)
			for _, added := range t.added {
				s.NoError(s.openFrom(added, 0, old.Addr).Echo("ping", timeout))
			}
		}
	}
	vip := s.balancerOf(red.First, redOld[1])
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", vip)
	s.Settle()
	s.ExpectConnection(redNew[0], vip, redOld[1], red.First.Address(1))
	s.ExpectConnection(s.Upstream, floatingVIP, redOld[1], s.Upstream.Addr)
	s.ExpectDelivery("to the new half", redOld[0].UDPTo(endpoint{MAC: red.MAC, IP: redNew[0].Addr}), redNew[:1], hosts{blueNew[0], s.Upstream})
}

// asymmetricPath leads requests through one router VM, and replies through another, whose worker sees nothing else.
func asymmetricPath(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	client, stranger := s.AddVM("client", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly)), s.AddVM("blue", blue.First, w1, 11)
	there := s.AddVM("there", red.Second, w1, 21, testsite.Allowed("0.0.0.0/0"))
	back := s.AddVM("back", red.Second, w2, 22, testsite.Allowed("0.0.0.0/0"), testsite.InGroups(testsite.IngressOnly, testsite.EgressOnly))
	target := s.AddVM("target", red.Second, w1, 23, testsite.Allowed(widePrefix))
	s.AddBehind(target, inWidePrefix)
	s.forward(there)
	s.forward(back)
	s.RunIP(there, "route", "add", widePrefix, "via", target.Addr.String())
	s.RunIP(target, "route", "replace", "default", "via", back.Addr.String())
	s.setRoutes(red, staticRoute(widePrefix, there.Addr))

	s.ExpectConnection(client, inWidePrefix, target, client.Addr)
	s.NoError(probe.Ping(s.Within(timeout), client.NS, inWidePrefix))
	s.ExpectNoConnection(stranger, inWidePrefix)

	// A port with any restriction still needs whole connections.
	s.UpdatePort(back, object{"securityGroups": []string{testsite.EgressOnly, s.AddGroup(s.NewName("tcp"), object{"direction": "ingress", "protocol": "TCP"})}})
	s.Settle()
	s.ExpectNoConnection(client, inWidePrefix)
}

// invalidPacketsThroughSNAT sends replies without a request, which conntrack does not translate.
func invalidPacketsThroughSNAT(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	vm := s.AddVM("vm", red.First, w1, 11, testsite.Allowed("0.0.0.0/0"))
	s.Settle()
	for _, source := range []netip.Addr{vm.Addr, blue.SNAT} {
		var token []byte
		s.ExpectDelivery("a SYN-ACK from "+source.String(), func(payload []byte) error {
			token = payload
			ethernet, ip := testsite.Headers(endpoint{MAC: vm.MAC, IP: source}, endpoint{MAC: red.MAC, IP: internetIP}, layers.IPProtocolTCP)
			tcp := &layers.TCP{SrcPort: testsite.TCPPort, DstPort: closedPort, SYN: true, ACK: true}
			s.NoError(tcp.SetNetworkLayerForChecksum(ip))
			return vm.SendLayers(ethernet, ip, tcp, gopacket.Payload(payload))
		}, hosts{s.Upstream}, nil)
		for _, frame := range s.Upstream.Received(token) {
			if got := frame.Packet().NetworkLayer().NetworkFlow().Src(); !slices.Equal(got.Raw(), red.SNAT.AsSlice()) {
				s.T.Errorf("a SYN-ACK from %s leaves from %s, want %s", source, got, red.SNAT)
			}
		}
	}
}
