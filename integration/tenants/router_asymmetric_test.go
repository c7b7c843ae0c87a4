package tenants

import (
	"net/http"
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// widenedPrefix has guests that keep their /24 after the network has become a /23.
func widenedPrefix(s *site, l layoutPair) {
	red, alone := s.addMixedTenant("red", l), s.addNetwork("blue", l.first, firstSubnet)
	name := s.newName("blue")
	s.create("router", name, object{"name": name, "mac": s.newMAC().String(), "internal": []string{alone.id}})
	widen := func(n *network) (old, added hosts) {
		old = hosts{s.addVM("old", n, w1, 11), s.addVM("old", n, w2, 12)}
		n.body["cidr"] = n.subnet + ".0/23"
		s.write(http.MethodPut, server.ObjectPath("network", n.id), n.body)
		half := *n
		half.subnet = "10.10.1"
		newMask := func(v *vmSpec) {
			v.guest.Address, v.guest.Gateway = v.guest.Address[:len(v.guest.Address)-len("24")]+"23", n.address(1).String()
		}
		return old, hosts{s.addVM("new", &half, w1, 11, newMask), s.addVM("closed", &half, w2, 12, newMask, inGroups(egressOnly))}
	}
	redOld, redNew := widen(red.first)
	blueOld, blueNew := widen(alone)
	s.settle()

	for _, t := range []struct{ old, added hosts }{{redOld, redNew}, {blueOld, blueNew}} {
		for _, old := range t.old {
			s.expectReach(old, t.added[0])
			s.expectNoConnection(old, t.added[1].ip)
			for _, added := range t.added {
				s.must(s.openFrom(added, 0, old.ip).Echo("ping", timeout))
			}
		}
	}
	vip := s.balancerOf(red.first, redOld[1])
	floatingVIP, _ := s.addFloatingIP("fip", red.router, "", vip)
	s.settle()
	s.expectConnection(redNew[0], vip, redOld[1], red.first.address(1))
	s.expectConnection(s.ext, floatingVIP, redOld[1], s.ext.ip)
	s.expectDelivery("to the new half", redOld[0].udpTo(endpoint{red.mac, redNew[0].ip}), redNew[:1], hosts{blueNew[0], s.ext})
}

// asymmetricPath leads requests through one router VM, and replies through another, whose worker sees nothing else.
func asymmetricPath(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	client, stranger := s.addVM("client", red.first, w1, 11, inGroups(egressOnly)), s.addVM("blue", blue.first, w1, 11)
	there := s.addVM("there", red.second, w1, 21, allowed("0.0.0.0/0"))
	back := s.addVM("back", red.second, w2, 22, allowed("0.0.0.0/0"), inGroups(ingressOnly, egressOnly))
	target := s.addVM("target", red.second, w1, 23, allowed(widePrefix))
	s.addBehind(target, inWidePrefix)
	s.forward(there)
	s.forward(back)
	s.ip(there, "route", "add", widePrefix, "via", target.ip.String())
	s.ip(target, "route", "replace", "default", "via", back.ip.String())
	s.setRoutes(red, staticRoute(widePrefix, there.ip))

	s.expectConnection(client, inWidePrefix, target, client.ip)
	s.must(probe.Ping(s.within(timeout), client.NS, inWidePrefix))
	s.expectNoConnection(stranger, inWidePrefix)

	// A port with any restriction still needs whole connections.
	s.updatePort(back, object{"securityGroups": []string{egressOnly, s.addGroup(s.newName("tcp"), object{"direction": "ingress", "protocol": "TCP"})}})
	s.settle()
	s.expectNoConnection(client, inWidePrefix)
}

// invalidPacketsThroughSNAT sends replies without a request, which conntrack does not translate.
func invalidPacketsThroughSNAT(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	vm := s.addVM("vm", red.first, w1, 11, allowed("0.0.0.0/0"))
	s.settle()
	for _, source := range []netip.Addr{vm.ip, blue.snat} {
		var token []byte
		s.expectDelivery("a SYN-ACK from "+source.String(), func(payload []byte) error {
			token = payload
			ethernet, ip := headers(endpoint{vm.mac, source}, endpoint{red.mac, internetIP}, layers.IPProtocolTCP)
			tcp := &layers.TCP{SrcPort: tcpPort, DstPort: closedPort, SYN: true, ACK: true}
			s.must(tcp.SetNetworkLayerForChecksum(ip))
			return vm.sendLayers(ethernet, ip, tcp, gopacket.Payload(payload))
		}, hosts{s.ext}, nil)
		for _, frame := range s.ext.received(token) {
			if got := frame.Packet().NetworkLayer().NetworkFlow().Src(); !slices.Equal(got.Raw(), red.snat.AsSlice()) {
				s.t.Errorf("a SYN-ACK from %s leaves from %s, want %s", source, got, red.snat)
			}
		}
	}
}
