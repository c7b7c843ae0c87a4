package tenants

import (
	"errors"
	"net/netip"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

// ipLayer is the header of either family.
type ipLayer interface {
	gopacket.NetworkLayer
	gopacket.SerializableLayer
}

func headersOfFamily(from, to endpoint, protocol layers.IPProtocol) (*layers.Ethernet, ipLayer) {
	if to.ip.Is6() {
		return headers6(from, to, protocol)
	}
	return headers(from, to, protocol)
}

func (h *host) segmentAs(from, to endpoint, tcp layers.TCP) sender {
	return func(payload []byte) error {
		ethernet, ip := headersOfFamily(from, to, layers.IPProtocolTCP)
		tcp.Window = 1 << 15
		return errors.Join(tcp.SetNetworkLayerForChecksum(ip), h.sendLayers(ethernet, ip, &tcp, gopacket.Payload(payload)))
	}
}

// sctpInit sends an INIT chunk (RFC 9260) whose one parameter is the payload.
func (h *host) sctpInit(to endpoint, port layers.SCTPPort) sender {
	return func(payload []byte) error {
		const length = 64
		chunk := make([]byte, length)
		n := copy(chunk, []byte{1, 0, 0, length, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1, 0x80, 5, 0, length - 20})
		copy(chunk[n:], payload)
		ethernet, ip := headersOfFamily(h.endpoint(), to, layers.IPProtocolSCTP)
		return h.sendLayers(ethernet, ip, &layers.SCTP{SrcPort: 40000, DstPort: port}, gopacket.Payload(chunk))
	}
}

// inFragments pads a datagram beyond the MTU. The payload is in its first fragment.
func inFragments(send sender) sender {
	return func(payload []byte) error {
		return send(append(payload[:len(payload):len(payload)], make([]byte, 2600)...))
	}
}

// craftedPackets sends each packet without the Deny first, where it must arrive.
func craftedPackets(s *site) {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	nested := endpoint{s.newMAC(), n.address(100)}
	vm := s.addVM("vm", n, w1, 11, allowed(hostPrefix(nested.ip)))
	peer := s.addVM("peer", n, w2, 12)
	// Neither end has this address or the nested one, so no kernel resets their connections.
	mailServer := endpoint{peer.mac, n.address(102)}
	helper := s.addVM("helper", n, w1, 13, allowed(hostPrefix(mailServer.ip)))
	s.updatePort(vm, allowedMACs(nested.mac))
	s.settle()
	s.expectReach(vm, peer)

	s.ip(vm, "neighbour", "replace", mailServer.ip.String(), "lladdr", mailServer.mac.String(), "dev", "eth0")
	asReply := func(payload []byte) error {
		conn, err := vm.Dial(s.within(timeout), "udp", netip.AddrPortFrom(mailServer.ip, udpPort).String())
		s.must(err)
		defer conn.Close()
		port := layers.UDPPort(netip.MustParseAddrPort(conn.LocalAddr().String()).Port())
		s.expectDelivery("the forged datagram", func(token []byte) error {
			return helper.sendUDP(endpoint{helper.mac, mailServer.ip}, vm.endpoint(), udpPort, port, token)
		}, hosts{vm}, nil)
		_, err = conn.Write(payload)
		return err
	}
	packets := map[string]sender{
		"from an allowed address": vm.udpAs(endpoint{vm.mac, nested.ip}, peer.endpoint()),
		"from an allowed MAC":     vm.udpAs(nested, peer.endpoint()),
		"fragments":               inFragments(func(payload []byte) error { return sendDatagram(s, vm, netip.AddrPortFrom(peer.ip, udpPort), payload) }),
		"half a connection":       vm.segmentAs(vm.endpoint(), mailServer, layers.TCP{SrcPort: 40000, DstPort: smtpPort, SYN: true, ACK: true}),
		"SCTP":                    vm.sctpInit(mailServer, smtpPort),
		"a datagram after a forged one of the server": asReply,
		"fragments after a forged datagram":           inFragments(asReply),
		"a SYN after a forged one of the server": func(payload []byte) error {
			port := layers.TCPPort(20000 + s.next())
			forged := helper.segmentAs(endpoint{helper.mac, mailServer.ip}, nested, layers.TCP{SrcPort: smtpPort, DstPort: port, SYN: true})
			s.expectDelivery("the forged SYN", forged, hosts{vm}, nil)
			return vm.segmentAs(nested, mailServer, layers.TCP{SrcPort: port, DstPort: smtpPort, SYN: true})(payload)
		},
	}
	for what, send := range packets {
		s.expectDelivery(what+", without the Deny", send, hosts{peer}, nil)
	}
	s.addPolicy("Deny", 1, hosts{vm}, portRule("egress", "udp", udpPort), portRule("egress", "tcp", smtpPort), portRule("egress", "sctp", smtpPort))
	s.settle()
	for what, send := range packets {
		s.expectDrop(what, send, peer)
	}
	service := harness.ServeUDP(s.t, peer.NS, netip.AddrPortFrom(peer.ip, udpPort+1))
	s.must(probe.AskUDPAtLength(s.within(timeout), vm.NS, service.Address, 2600))
	service = harness.ServeUDP(s.t, vm.NS, netip.AddrPortFrom(vm.ip, udpPort))
	s.must(probe.AskUDPAtLength(s.within(timeout), peer.NS, service.Address, 5, 2600))
	if ovs.InKernel() {
		s.expectDelivery("SCTP to another port", vm.sctpInit(mailServer, smtpPort+1), hosts{peer}, nil)
	}
}

// addTransfer returns a client and a server on two workers, whose groups allow nothing. Policies allow FTP and TFTP.
func (s *site) addTransfer() fileTransfer {
	n := s.addNetwork("red", vxlanOnBrInt, firstSubnet)
	none := inGroups(s.addGroup(s.newName("none")))
	f := fileTransfer{site: s, name: "under policies"}
	f.client = s.addVM("client", n, w1, 11, none)
	f.server = s.addVM("server", n, w2, 12, none)
	f.bystander = s.addVM("other", n, w2, 13)
	for direction, vm := range map[string]*host{"egress": f.client, "ingress": f.server} {
		s.addPolicy("Allow", 1, hosts{vm}, portRule(direction, "tcp", ftpPort), portRule(direction, "udp", tftpPort))
	}
	return f
}

func allowedTransfers(s *site) {
	f := s.addTransfer()
	// Conntrack shows these ports for the data connections too, which go the other way.
	s.addPolicy("Deny", 0, hosts{f.client}, portRule("ingress", "tcp", ftpPort), portRule("ingress", "udp", tftpPort))
	s.settle()
	client, server := f.openFTP(f.server.ip)
	f.expectData("active", f.server, f.announce(f.client, client, server, ftpActive))
	f.expectData("passive", f.client, f.announce(f.server, server, client, ftpPassive))
	f.expectTFTP()
}

func deniedTransfers(s *site) {
	f := s.addTransfer()
	port, line := f.listen(f.server, ftpPassive)
	highPorts := object{"direction": "ingress", "protocol": "udp", "portRangeMin": 1024, "portRangeMax": 65535}
	fromServer := peerRule("ingress", f.server.ip)
	fromServer["protocol"] = "tcp"
	s.addPolicy("Deny", 2, hosts{f.client}, portRule("egress", "tcp", port), fromServer, highPorts)
	s.settle()

	client, server := f.openFTP(f.server.ip)
	f.expectData("passive", f.client, f.announce(f.server, server, client, ftpPassive))
	f.say(server, client, line)
	f.expectClosed(f.client, netip.AddrPortFrom(f.server.ip, port))
	f.expectClosed(f.server, f.announce(f.client, client, server, ftpActive))

	_, seen := f.requestTFTP()
	s.expectDrop("TFTP data", s.fromNewPort(f.server, seen), f.client)
	_, seen = f.requestTFTP()
	s.expectDrop("TFTP data in fragments", inFragments(s.fromNewPort(f.server, seen)), f.client)
}
