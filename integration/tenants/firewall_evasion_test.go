package tenants

import (
	"errors"
	"net/netip"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

// ipLayer is the header of either family.
type ipLayer interface {
	gopacket.NetworkLayer
	gopacket.SerializableLayer
}

func headersOfFamily(from, to endpoint, protocol layers.IPProtocol) (*layers.Ethernet, ipLayer) {
	if to.IP.Is6() {
		return testsite.Headers6(from, to, protocol)
	}
	return testsite.Headers(from, to, protocol)
}

func segmentAs(h *host, from, to endpoint, tcp layers.TCP) testsite.Sender {
	return func(payload []byte) error {
		ethernet, ip := headersOfFamily(from, to, layers.IPProtocolTCP)
		tcp.Window = 1 << 15
		return errors.Join(tcp.SetNetworkLayerForChecksum(ip), h.SendLayers(ethernet, ip, &tcp, gopacket.Payload(payload)))
	}
}

// sctpInit sends an INIT chunk (RFC 9260) whose one parameter is the payload.
func sctpInit(h *host, to endpoint, port layers.SCTPPort) testsite.Sender {
	return func(payload []byte) error {
		const length = 64
		chunk := make([]byte, length)
		n := copy(chunk, []byte{1, 0, 0, length, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1, 0x80, 5, 0, length - 20})
		copy(chunk[n:], payload)
		ethernet, ip := headersOfFamily(h.Endpoint(), to, layers.IPProtocolSCTP)
		return h.SendLayers(ethernet, ip, &layers.SCTP{SrcPort: 40000, DstPort: port}, gopacket.Payload(chunk))
	}
}

// inFragments pads a datagram beyond the MTU. The payload is in its first fragment.
func inFragments(send testsite.Sender) testsite.Sender {
	return func(payload []byte) error {
		return send(append(payload[:len(payload):len(payload)], make([]byte, 2600)...))
	}
}

// craftedPackets sends each packet without the Deny first, where it must arrive.
func craftedPackets(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	nested := endpoint{MAC: s.NewMAC(), IP: n.Address(100)}
	vm := s.AddVM("vm", n, w1, 11, testsite.Allowed(testsite.HostPrefix(nested.IP)))
	peer := s.AddVM("peer", n, w2, 12)
	// Neither end has this address or the nested one, so no kernel resets their connections.
	mailServer := endpoint{MAC: peer.MAC, IP: n.Address(102)}
	helper := s.AddVM("helper", n, w1, 13, testsite.Allowed(testsite.HostPrefix(mailServer.IP)))
	s.UpdatePort(vm, allowedMACs(nested.MAC))
	s.Settle()
	s.ExpectReach(vm, peer)

	s.RunIP(vm, "neighbour", "replace", mailServer.IP.String(), "lladdr", mailServer.MAC.String(), "dev", "eth0")
	asReply := func(payload []byte) error {
		conn, err := vm.Dial(s.Within(timeout), "udp", netip.AddrPortFrom(mailServer.IP, testsite.UDPPort).String())
		s.NoError(err)
		defer conn.Close()
		port := layers.UDPPort(netip.MustParseAddrPort(conn.LocalAddr().String()).Port())
		s.ExpectDelivery("the forged datagram", func(token []byte) error {
			return helper.SendUDP(endpoint{MAC: helper.MAC, IP: mailServer.IP}, vm.Endpoint(), testsite.UDPPort, port, token)
		}, hosts{vm}, nil)
		_, err = conn.Write(payload)
		return err
	}
	packets := map[string]testsite.Sender{
		"from an allowed address": vm.UDPAs(endpoint{MAC: vm.MAC, IP: nested.IP}, peer.Endpoint()),
		"from an allowed MAC":     vm.UDPAs(nested, peer.Endpoint()),
		"fragments": inFragments(func(payload []byte) error {
			return sendDatagram(s, vm, netip.AddrPortFrom(peer.Addr, testsite.UDPPort), payload)
		}),
		"half a connection": segmentAs(vm, vm.Endpoint(), mailServer, layers.TCP{SrcPort: 40000, DstPort: smtpPort, SYN: true, ACK: true}),
		"SCTP":              sctpInit(vm, mailServer, smtpPort),
		"a datagram after a forged one of the server": asReply,
		"fragments after a forged datagram":           inFragments(asReply),
		"a SYN after a forged one of the server": func(payload []byte) error {
			port := layers.TCPPort(20000 + s.Next())
			forged := segmentAs(helper, endpoint{MAC: helper.MAC, IP: mailServer.IP}, nested, layers.TCP{SrcPort: smtpPort, DstPort: port, SYN: true})
			s.ExpectDelivery("the forged SYN", forged, hosts{vm}, nil)
			return segmentAs(vm, nested, mailServer, layers.TCP{SrcPort: port, DstPort: smtpPort, SYN: true})(payload)
		},
	}
	for what, send := range packets {
		s.ExpectDelivery(what+", without the Deny", send, hosts{peer}, nil)
	}
	s.addPolicy("Deny", 1, hosts{vm}, portRule("egress", "udp", testsite.UDPPort), portRule("egress", "tcp", smtpPort), portRule("egress", "sctp", smtpPort))
	s.Settle()
	for what, send := range packets {
		s.ExpectDrop(what, send, peer)
	}
	service := harness.ServeUDP(s.T, peer.NS, netip.AddrPortFrom(peer.Addr, testsite.UDPPort+1))
	s.NoError(probe.AskUDPAtLength(s.Within(timeout), vm.NS, service.Address, 2600))
	service = harness.ServeUDP(s.T, vm.NS, netip.AddrPortFrom(vm.Addr, testsite.UDPPort))
	s.NoError(probe.AskUDPAtLength(s.Within(timeout), peer.NS, service.Address, 5, 2600))
	if ovs.InKernel() {
		s.ExpectDelivery("SCTP to another port", sctpInit(vm, mailServer, smtpPort+1), hosts{peer}, nil)
	}
}

// addTransfer returns a client and a server on two workers, whose groups allow nothing. Policies allow FTP and TFTP.
func (s *site) addTransfer() fileTransfer {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	none := testsite.InGroups(s.AddGroup(s.NewName("none")))
	f := fileTransfer{site: s, name: "under policies"}
	f.client = s.AddVM("client", n, w1, 11, none)
	f.server = s.AddVM("server", n, w2, 12, none)
	f.bystander = s.AddVM("other", n, w2, 13)
	for direction, vm := range map[string]*host{"egress": f.client, "ingress": f.server} {
		s.addPolicy("Allow", 1, hosts{vm}, portRule(direction, "tcp", ftpPort), portRule(direction, "udp", tftpPort))
	}
	return f
}

func allowedTransfers(s *site) {
	f := s.addTransfer()
	// Conntrack shows these ports for the data connections too, which go the other way.
	s.addPolicy("Deny", 0, hosts{f.client}, portRule("ingress", "tcp", ftpPort), portRule("ingress", "udp", tftpPort))
	s.Settle()
	client, server := f.openFTP(f.server.Addr)
	f.expectData("active", f.server, f.announce(f.client, client, server, ftpActive))
	f.expectData("passive", f.client, f.announce(f.server, server, client, ftpPassive))
	f.expectTFTP()
}

func deniedTransfers(s *site) {
	f := s.addTransfer()
	port, line := f.listen(f.server, ftpPassive)
	highPorts := object{"direction": "ingress", "protocol": "udp", "portRangeMin": 1024, "portRangeMax": 65535}
	fromServer := peerRule("ingress", f.server.Addr)
	fromServer["protocol"] = "tcp"
	s.addPolicy("Deny", 2, hosts{f.client}, portRule("egress", "tcp", port), fromServer, highPorts)
	s.Settle()

	client, server := f.openFTP(f.server.Addr)
	f.expectData("passive", f.client, f.announce(f.server, server, client, ftpPassive))
	f.say(server, client, line)
	f.expectClosed(f.client, netip.AddrPortFrom(f.server.Addr, port))
	f.expectClosed(f.server, f.announce(f.client, client, server, ftpActive))

	_, seen := f.requestTFTP()
	s.ExpectDrop("TFTP data", s.fromNewPort(f.server, seen), f.client)
	_, seen = f.requestTFTP()
	s.ExpectDrop("TFTP data in fragments", inFragments(s.fromNewPort(f.server, seen)), f.client)
}
