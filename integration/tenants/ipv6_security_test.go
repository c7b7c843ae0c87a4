package tenants

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/model"
)

// behindOptions sends a message after a destination options header.
func (h *host) behindOptions(m message6) sender {
	return func(payload []byte) error {
		padding := []byte{byte(layers.IPProtocolICMPv6), 0, 1, 4, 0, 0, 0, 0}
		return h.sendIPv6(m.from, m.to, layers.IPProtocolIPv6Destination, slices.Concat(padding, m.serialize(payload)))
	}
}

// inFragments sends a packet as two fragments, of which the first has so many bytes.
func (h *host) inFragments(from, to endpoint, id uint32, next layers.IPProtocol, data []byte, first int) error {
	fragment := func(offsetAndMore int, part []byte) error {
		header := binary.BigEndian.AppendUint16([]byte{byte(next), 0}, uint16(offsetAndMore))
		return h.sendIPv6(from, to, layers.IPProtocolIPv6Fragment, slices.Concat(binary.BigEndian.AppendUint32(header, id), part))
	}
	if first >= len(data) {
		return fragment(0, data)
	}
	return errors.Join(fragment(1, data[:first]), fragment(first, data[first:]))
}

// disguises returns the ways in which a guest can send a message. Each has the payload in its first packet, without
// which no receiver reassembles it.
func (s *site) disguises(h *host, m message6) map[string]sender {
	return map[string]sender{
		"plainly":        h.icmp6(m),
		"behind options": h.behindOptions(m),
		"with another code": func(payload []byte) error {
			data := m.serialize(payload)
			data[1] = 1 // no switch verifies the checksum
			return h.sendIPv6(m.from, m.to, layers.IPProtocolICMPv6, data)
		},
		"as an atomic fragment": func(payload []byte) error {
			data := m.serialize(payload)
			return h.inFragments(m.from, m.to, uint32(s.next()), layers.IPProtocolICMPv6, data, len(data))
		},
		"in fragments": func(payload []byte) error {
			data := m.serialize(slices.Concat(payload, make([]byte, 1300)))
			return h.inFragments(m.from, m.to, uint32(s.next()), layers.IPProtocolICMPv6, data, 1280)
		},
		"with its header in the second fragment": func(payload []byte) error {
			const length = 1288
			options := make([]byte, length)
			options[0], options[1] = byte(layers.IPProtocolICMPv6), length/8-1
			options[2], options[3] = 0x1e, byte(len(payload)) // an option that receivers skip (RFC 4727)
			copy(options[4:], payload)
			return h.inFragments(m.from, m.to, uint32(s.next()), layers.IPProtocolIPv6Destination, slices.Concat(options, m.serialize(nil)), length-8)
		},
	}
}

func routerAdvertisement(from endpoint, prefix netip.Prefix) message6 {
	const lifetime, onLinkAndAutonomous = 1800, 0xc0
	body := append(binary.BigEndian.AppendUint16([]byte{64, 0}, lifetime), make([]byte, 8)...)
	body = append(body, 3, 4, byte(prefix.Bits()), onLinkAndAutonomous, 0, 0, 0xff, 0, 0, 0, 0xff, 0, 0, 0, 0, 0)
	return message6{from, allNodes, layers.ICMPv6TypeRouterAdvertisement, append(body, prefix.Addr().AsSlice()...)}
}

// solicitation asks all nodes for a target, and tells them the MAC of its source.
func solicitation(from endpoint, told endpoint, target netip.Addr) message6 {
	const sourceLinkAddress = 1
	return message6{from, allNodes, layers.ICMPv6TypeNeighborSolicitation,
		slices.Concat(make([]byte, 4), target.AsSlice(), []byte{sourceLinkAddress, 1}, told.mac)}
}

func portSecurity6(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.otherTenant(l)
	rogue := s.addVM("rogue", red.first, w1, 11)
	victims := hosts{s.addVM("near", red.first, w1, 12), s.addVM("far", red.first, w2, 13)}
	strangers := hosts{s.addVM("blue", blue.first, w1, 12), s.addVM("blue", blue.first, w2, 13)}
	s.settle()
	own, local, victim := rogue.endpoint(), endpoint{rogue.mac, rogue.linkLocal()}, victims[0]
	s.expectDelivery("an advertisement of its own address", rogue.advertise(own, own), victims, strangers)
	s.expectDelivery("of its link-local address", rogue.advertise(local, local), victims, strangers)
	s.expectDelivery("a solicitation", rogue.icmp6(solicitation(own, own, victims[1].ip)), victims, strangers)
	s.expectDelivery("multicast", rogue.udpTo(allNodes), victims, strangers)

	gateway := model.WithIPv4(model.LinkLocal, red.first.address4(1))
	forged := map[string]message6{
		"a router advertisement": routerAdvertisement(local, netip.MustParsePrefix("2001:db8:bad::/64")),
		"a redirect": {local, victim.endpoint(), layers.ICMPv6TypeRedirect,
			slices.Concat(make([]byte, 4), local.ip.AsSlice(), internetIP6.AsSlice())},
		"an advertisement of a VM's address":            advertisement(own, endpoint{rogue.mac, victims[1].ip}),
		"an advertisement of the gateway":               advertisement(local, endpoint{rogue.mac, red.first.address(1)}),
		"an advertisement of the link-local gateway":    advertisement(local, endpoint{rogue.mac, gateway}),
		"an advertisement with another MAC":             advertisement(own, endpoint{victim.mac, rogue.ip}),
		"a solicitation with another MAC":               solicitation(own, victim.endpoint(), victims[1].ip),
		"a solicitation from a VM's address":            solicitation(endpoint{rogue.mac, victims[1].ip}, own, victim.ip),
		"an advertisement of a VM's link-local address": advertisement(local, endpoint{rogue.mac, victims[1].linkLocal()}),
	}
	series, everybody := s.newToken(), slices.Concat(victims, strangers)
	var sent []string
	for what, m := range forged {
		for how, send := range s.disguises(rogue, m) {
			sent = append(sent, fmt.Sprintf("%s %s %s.", series, what, how))
			for range 2 { // the second takes a cached flow
				s.must(send([]byte(sent[len(sent)-1])))
			}
		}
		s.sendMarkers()
	}
	for _, h := range everybody {
		for _, text := range sent {
			if len(h.received([]byte(text))) > 0 {
				s.t.Errorf("%s got %s", h.name, text)
			}
		}
	}
	for _, source := range []netip.Addr{victims[1].ip, red.first.address(1), gateway, victims[1].linkLocal(), internetIP6} {
		s.expectDrop("UDP from "+source.String(), rogue.udpAs(endpoint{rogue.mac, source}, victim.endpoint()), everybody...)
	}
	s.expectDrop("a DHCPv6 reply", func(payload []byte) error {
		return rogue.sendUDP(local, endpoint{victim.mac, victim.linkLocal()}, 547, 546, payload)
	}, everybody...)
	s.expectDrop("a DHCPv6 reply in fragments", func(payload []byte) error {
		const length = 1400
		data := append([]byte{547 >> 8, 547 & 0xff, 546 >> 8, 546 & 0xff, length >> 8, length & 0xff, 1, 1}, payload...)
		return rogue.inFragments(own, victim.endpoint(), uint32(s.next()), layers.IPProtocolUDP, append(data, make([]byte, length-len(data))...), 1280)
	}, everybody...)
	s.expectReach(victim, victims[1])
}

func securityGroups6(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	ipv6 := func(direction string, rule object) object {
		rule["direction"], rule["etherType"] = direction, "IPv6"
		return rule
	}
	ssh := func(field string, remote string) object {
		return ipv6("ingress", object{"protocol": "TCP", "portRangeMin": tcpPort, "portRangeMax": tcpPort, field: remote})
	}
	clients := s.addGroup(s.newName("clients"), ipv6("egress", object{}), object{"direction": "egress"})
	servers := s.addGroup(s.newName("servers"), ssh("remoteGroupId", clients), ssh("remoteIpPrefix", hostPrefix(red.second.address(22))),
		ipv6("ingress", object{"protocol": "ICMP"}))
	server := s.addVM("server", red.first, w1, 11, inGroups(servers))
	members := hosts{s.addVM("member", red.first, w2, 12, inGroups(clients)), s.addVM("member", red.second, w1, 21, inGroups(clients))}
	listed, other := s.addVM("listed", red.second, w2, 22), s.addVM("other", red.first, w2, 13)
	s.settle()
	for _, client := range append(hosts{listed}, members...) {
		s.expectReach(client, server)
		s.expectNoConnection(client.v4, server.v4.ip)
	}
	s.must(probe.Ping(s.within(timeout), other.NS, server.ip))
	s.expectNoConnection(other, server.ip)
	s.expectNoConnection(server, other.ip)
	s.expectDrop("to a port that is not open", members[0].udpTo(server.endpoint()), server)
	s.expectDelivery("multicast", members[0].udpTo(allNodes), hosts{other}, hosts{server})

	s.updatePort(members[0], object{"securityGroups": []string{allowAll}})
	s.settle()
	s.expectNoConnection(members[0], server.ip)
}

// lanRouter6 has a router that is no VM advertise a prefix, from which the guests' kernels form their addresses.
func lanRouter6(s *site, l layoutPair) {
	n := s.addNetwork("lan", l.first, firstSubnet, object{"ipv6Mode": model.ModeExternal})
	router, prefix := s.addMachine("router", lab.SegmentProvider, n.address4(1)), netip.MustParsePrefix(n.prefix())
	s.addBehind(router, internetIP6)
	s.setIPv6Option(router, "conf/eth0/forwarding", "1")
	vms := hosts{s.addVM("open", n, w1, 11, unconfigured), s.addVM("closed", n, w2, 12, unconfigured, inGroups(egressOnly))}
	s.settle()
	for i, vm := range vms {
		s.ip(vm, "link", "set", "eth0", "addrgenmode", "eui64", "down")
		s.ip(vm, "link", "set", "eth0", "up")
		address := model.WithMAC(prefix, model.MAC(vm.mac))
		s.eventually("SLAAC in "+vm.name, func() error {
			s.must(router.icmp6(routerAdvertisement(endpoint{router.mac, router.linkLocal()}, prefix))(nil))
			if got := s.output(vm, "ip", "-6", "addr", "show", "-tentative"); !strings.Contains(got, address.String()) {
				return errors.New(got)
			}
			return nil
		})
		vms[i] = s.servingIPv6(vm, address)
		s.expectConnection(vms[i], internetIP6, router, address)
	}
	s.expectReach(router, vms[0])
	s.expectReach(vms[1], vms[0])
	s.expectNoConnection(router, vms[1].ip)
	for how, send := range s.disguises(vms[0], routerAdvertisement(endpoint{vms[0].mac, vms[0].linkLocal()}, prefix)) {
		s.expectDrop("a VM's router advertisement, "+how, send, vms[1], router)
	}
	s.expectDrop("an advertisement of the router", vms[0].advertise(vms[0].endpoint(), endpoint{vms[0].mac, router.linkLocal()}), vms[1], router)
}
