package tenants

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/model"
)

// behindOptions sends a message after a destination options header.
func behindOptions(h *host, m testsite.Message6) testsite.Sender {
	return func(payload []byte) error {
		padding := []byte{byte(layers.IPProtocolICMPv6), 0, 1, 4, 0, 0, 0, 0}
		return h.SendIPv6(m.From, m.To, layers.IPProtocolIPv6Destination, slices.Concat(padding, m.Serialize(payload)))
	}
}

// sendFragments6 sends a packet as two fragments, of which the first has so many bytes.
func sendFragments6(h *host, from, to endpoint, id uint32, next layers.IPProtocol, data []byte, first int) error {
	fragment := func(offsetAndMore int, part []byte) error {
		header := binary.BigEndian.AppendUint16([]byte{byte(next), 0}, uint16(offsetAndMore))
		return h.SendIPv6(from, to, layers.IPProtocolIPv6Fragment, slices.Concat(binary.BigEndian.AppendUint32(header, id), part))
	}
	if first >= len(data) {
		return fragment(0, data)
	}
	return errors.Join(fragment(1, data[:first]), fragment(first, data[first:]))
}

// disguises returns the ways in which a guest can send a message. Each has the payload in its first packet, without
// which no receiver reassembles it.
func (s *site) disguises(h *host, m testsite.Message6) map[string]testsite.Sender {
	return map[string]testsite.Sender{
		"plainly":        h.ICMP6(m),
		"behind options": behindOptions(h, m),
		"with another code": func(payload []byte) error {
			data := m.Serialize(payload)
			data[1] = 1 // no switch verifies the checksum
			return h.SendIPv6(m.From, m.To, layers.IPProtocolICMPv6, data)
		},
		"as an atomic fragment": func(payload []byte) error {
			data := m.Serialize(payload)
			return sendFragments6(h, m.From, m.To, uint32(s.Next()), layers.IPProtocolICMPv6, data, len(data))
		},
		"in fragments": func(payload []byte) error {
			data := m.Serialize(slices.Concat(payload, make([]byte, 1300)))
			return sendFragments6(h, m.From, m.To, uint32(s.Next()), layers.IPProtocolICMPv6, data, 1280)
		},
		"with its header in the second fragment": func(payload []byte) error {
			const length = 1288
			options := make([]byte, length)
			options[0], options[1] = byte(layers.IPProtocolICMPv6), length/8-1
			options[2], options[3] = 0x1e, byte(len(payload)) // an option that receivers skip (RFC 4727)
			copy(options[4:], payload)
			return sendFragments6(h, m.From, m.To, uint32(s.Next()), layers.IPProtocolIPv6Destination, slices.Concat(options, m.Serialize(nil)), length-8)
		},
	}
}

func routerAdvertisement(from endpoint, prefix netip.Prefix) testsite.Message6 {
	const lifetime, onLinkAndAutonomous = 1800, 0xc0
	body := append(binary.BigEndian.AppendUint16([]byte{64, 0}, lifetime), make([]byte, 8)...)
	body = append(body, 3, 4, byte(prefix.Bits()), onLinkAndAutonomous, 0, 0, 0xff, 0, 0, 0, 0xff, 0, 0, 0, 0, 0)
	return testsite.Message6{From: from, To: testsite.AllNodes, Kind: layers.ICMPv6TypeRouterAdvertisement, Body: append(body, prefix.Addr().AsSlice()...)}
}

// solicitation asks all nodes for a target, and tells them the MAC of its source.
func solicitation(from endpoint, told endpoint, target netip.Addr) testsite.Message6 {
	const sourceLinkAddress = 1
	return testsite.Message6{From: from, To: testsite.AllNodes, Kind: layers.ICMPv6TypeNeighborSolicitation,
		Body: slices.Concat(make([]byte, 4), target.AsSlice(), []byte{sourceLinkAddress, 1}, told.MAC)}
}

func portSecurity6(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.otherTenant(l)
	rogue := s.AddVM("rogue", red.First, w1, 11)
	victims := hosts{s.AddVM("near", red.First, w1, 12), s.AddVM("far", red.First, w2, 13)}
	strangers := hosts{s.AddVM("blue", blue.First, w1, 12), s.AddVM("blue", blue.First, w2, 13)}
	s.Settle()
	own, local, victim := rogue.Endpoint(), endpoint{MAC: rogue.MAC, IP: rogue.LinkLocal()}, victims[0]
	s.ExpectDelivery("an advertisement of its own address", rogue.Advertise(own, own), victims, strangers)
	s.ExpectDelivery("of its link-local address", rogue.Advertise(local, local), victims, strangers)
	s.ExpectDelivery("a solicitation", rogue.ICMP6(solicitation(own, own, victims[1].Addr)), victims, strangers)
	s.ExpectDelivery("multicast", rogue.UDPTo(testsite.AllNodes), victims, strangers)

	gateway := model.WithIPv4(model.LinkLocal, red.First.Address4(1))
	forged := map[string]testsite.Message6{
		"a router advertisement": routerAdvertisement(local, netip.MustParsePrefix("2001:db8:bad::/64")),
		"a redirect": {From: local, To: victim.Endpoint(), Kind: layers.ICMPv6TypeRedirect,
			Body: slices.Concat(make([]byte, 4), local.IP.AsSlice(), testsite.InternetIP6.AsSlice())},
		"an advertisement of a VM's address":            testsite.Advertisement(own, endpoint{MAC: rogue.MAC, IP: victims[1].Addr}),
		"an advertisement of the gateway":               testsite.Advertisement(local, endpoint{MAC: rogue.MAC, IP: red.First.Address(1)}),
		"an advertisement of the link-local gateway":    testsite.Advertisement(local, endpoint{MAC: rogue.MAC, IP: gateway}),
		"an advertisement with another MAC":             testsite.Advertisement(own, endpoint{MAC: victim.MAC, IP: rogue.Addr}),
		"a solicitation with another MAC":               solicitation(own, victim.Endpoint(), victims[1].Addr),
		"a solicitation from a VM's address":            solicitation(endpoint{MAC: rogue.MAC, IP: victims[1].Addr}, own, victim.Addr),
		"an advertisement of a VM's link-local address": testsite.Advertisement(local, endpoint{MAC: rogue.MAC, IP: victims[1].LinkLocal()}),
	}
	series, everybody := s.NewToken(), slices.Concat(victims, strangers)
	var sent []string
	for what, m := range forged {
		for how, send := range s.disguises(rogue, m) {
			sent = append(sent, fmt.Sprintf("%s %s %s.", series, what, how))
			for range 2 { // the second takes a cached flow
				s.NoError(send([]byte(sent[len(sent)-1])))
			}
		}
		s.SendMarkers()
	}
	for _, h := range everybody {
		for _, text := range sent {
			if len(h.Received([]byte(text))) > 0 {
				s.T.Errorf("%s got %s", h.Name, text)
			}
		}
	}
	for _, source := range []netip.Addr{victims[1].Addr, red.First.Address(1), gateway, victims[1].LinkLocal(), testsite.InternetIP6} {
		s.ExpectDrop("UDP from "+source.String(), rogue.UDPAs(endpoint{MAC: rogue.MAC, IP: source}, victim.Endpoint()), everybody...)
	}
	s.ExpectDrop("a DHCPv6 reply", func(payload []byte) error {
		return rogue.SendUDP(local, endpoint{MAC: victim.MAC, IP: victim.LinkLocal()}, 547, 546, payload)
	}, everybody...)
	s.ExpectDrop("a DHCPv6 reply in fragments", func(payload []byte) error {
		const length = 1400
		data := append([]byte{547 >> 8, 547 & 0xff, 546 >> 8, 546 & 0xff, length >> 8, length & 0xff, 1, 1}, payload...)
		return sendFragments6(rogue, own, victim.Endpoint(), uint32(s.Next()), layers.IPProtocolUDP, append(data, make([]byte, length-len(data))...), 1280)
	}, everybody...)
	s.ExpectReach(victim, victims[1])
}

func securityGroups6(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	ipv6 := func(direction string, rule object) object {
		rule["direction"], rule["etherType"] = direction, "IPv6"
		return rule
	}
	ssh := func(field string, remote string) object {
		return ipv6("ingress", object{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort, field: remote})
	}
	clients := s.AddGroup(s.NewName("clients"), ipv6("egress", object{}), object{"direction": "egress"})
	servers := s.AddGroup(s.NewName("servers"), ssh("remoteGroupId", clients), ssh("remoteIpPrefix", testsite.HostPrefix(red.Second.Address(22))),
		ipv6("ingress", object{"protocol": "ICMP"}))
	server := s.AddVM("server", red.First, w1, 11, testsite.InGroups(servers))
	members := hosts{s.AddVM("member", red.First, w2, 12, testsite.InGroups(clients)), s.AddVM("member", red.Second, w1, 21, testsite.InGroups(clients))}
	listed, other := s.AddVM("listed", red.Second, w2, 22), s.AddVM("other", red.First, w2, 13)
	s.Settle()
	for _, client := range append(hosts{listed}, members...) {
		s.ExpectReach(client, server)
		s.ExpectNoConnection(client.V4, server.V4.Addr)
	}
	s.NoError(probe.Ping(s.Within(timeout), other.NS, server.Addr))
	s.ExpectNoConnection(other, server.Addr)
	s.ExpectNoConnection(server, other.Addr)
	s.ExpectDrop("to a port that is not open", members[0].UDPTo(server.Endpoint()), server)
	s.ExpectDelivery("multicast", members[0].UDPTo(testsite.AllNodes), hosts{other}, hosts{server})

	s.UpdatePort(members[0], object{"securityGroups": []string{testsite.AllowAll}})
	s.Settle()
	s.ExpectNoConnection(members[0], server.Addr)
}

// lanRouter6 has a router that is no VM advertise a prefix, from which the guests' kernels form their addresses.
func lanRouter6(s *site, l layoutPair) {
	n := s.AddNetwork("lan", l.first, testsite.FirstSubnet, object{"ipv6Mode": model.ModeExternal})
	router, prefix := s.AddMachine("router", lab.SegmentProvider, n.Address4(1)), netip.MustParsePrefix(n.Prefix())
	s.AddBehind(router, testsite.InternetIP6)
	s.SetIPv6Option(router, "conf/eth0/forwarding", "1")
	vms := hosts{s.AddVM("open", n, w1, 11, testsite.Unconfigured), s.AddVM("closed", n, w2, 12, testsite.Unconfigured, testsite.InGroups(testsite.EgressOnly))}
	s.Settle()
	for i, vm := range vms {
		s.RunIP(vm, "link", "set", "eth0", "addrgenmode", "eui64", "down")
		s.RunIP(vm, "link", "set", "eth0", "up")
		address := model.WithMAC(prefix, model.MAC(vm.MAC))
		s.Eventually("SLAAC in "+vm.Name, func() error {
			s.NoError(router.ICMP6(routerAdvertisement(endpoint{MAC: router.MAC, IP: router.LinkLocal()}, prefix))(nil))
			if got := s.Output(vm, "ip", "-6", "addr", "show", "-tentative"); !strings.Contains(got, address.String()) {
				return errors.New(got)
			}
			return nil
		})
		vms[i] = s.ServingIPv6(vm, address)
		s.ExpectConnection(vms[i], testsite.InternetIP6, router, address)
	}
	s.ExpectReach(router, vms[0])
	s.ExpectReach(vms[1], vms[0])
	s.ExpectNoConnection(router, vms[1].Addr)
	for how, send := range s.disguises(vms[0], routerAdvertisement(endpoint{MAC: vms[0].MAC, IP: vms[0].LinkLocal()}, prefix)) {
		s.ExpectDrop("a VM's router advertisement, "+how, send, vms[1], router)
	}
	s.ExpectDrop("an advertisement of the router", vms[0].Advertise(vms[0].Endpoint(), endpoint{MAC: vms[0].MAC, IP: router.LinkLocal()}), vms[1], router)
}
