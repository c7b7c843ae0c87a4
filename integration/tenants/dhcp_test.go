package tenants

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// foreignDomain is in the leases of udhcpd, and not in kvnet's.
const foreignDomain = "udhcpd.test"

func (s *site) discover(vm *host, modifiers ...dhcpv4.Modifier) *dhcpv4.DHCPv4 {
	s.t.Helper()
	request, err := dhcpv4.NewDiscovery(vm.mac, modifiers...)
	s.must(err)
	return request
}

// sendDHCP sends a request from the address in its ciaddr.
func (h *host) sendDHCP(request *dhcpv4.DHCPv4, to endpoint) error {
	source, _ := netip.AddrFromSlice(request.ClientIPAddr.To4())
	return h.sendUDP(endpoint{h.mac, source}, to, dhcpv4.ClientPort, dhcpv4.ServerPort, request.ToBytes())
}

// dhcpResponses returns the responses to a request that the host has received.
func (h *host) dhcpResponses(request *dhcpv4.DHCPv4) (responses []*dhcpv4.DHCPv4) {
	for _, f := range h.received(request.TransactionID[:]) {
		if udp := f.Packet().TransportLayer(); udp != nil {
			if m, err := dhcpv4.FromBytes(udp.LayerPayload()); err == nil && m.OpCode == dhcpv4.OpcodeBootReply {
				responses = append(responses, m)
			}
		}
	}
	return responses
}

// exchange repeats a request until it has a response.
func (s *site) exchange(vm *host, request *dhcpv4.DHCPv4, to endpoint) *dhcpv4.DHCPv4 {
	s.t.Helper()
	s.eventually(fmt.Sprintf("%s of %s to %s", request.MessageType(), vm.name, to.ip), func() error {
		if len(vm.dhcpResponses(request)) > 0 {
			return nil
		}
		s.must(vm.sendDHCP(request, to))
		return errors.New("no response")
	})
	return vm.dhcpResponses(request)[0]
}

func (s *site) expectOffer(vm *host) {
	s.t.Helper()
	if offer := s.exchange(vm, s.discover(vm), broadcast); !offer.YourIPAddr.Equal(vm.ip.AsSlice()) {
		s.t.Errorf("%s is offered %s, want %s", vm.name, offer.YourIPAddr, vm.ip)
	}
}

// expectLease has a real client configure a VM. The domain tells which server answered.
func (s *site) expectLease(vm *host, domain string) {
	s.t.Helper()
	var lease map[string]string
	s.eventually("a lease for "+vm.name, func() (err error) {
		lease, err = probe.Lease(s.ctx, vm.NS, "eth0")
		return err
	})
	if lease["ip"] != vm.ip.String() || lease["domain"] != domain {
		s.t.Errorf("%s got address %q and domain %q, want %s and %q", vm.name, lease["ip"], lease["domain"], vm.ip, domain)
	}
}

// startUdhcpd runs a DHCP server that gives each client the address that the test expects it to have.
func (s *site) startUdhcpd(h *host, n *network, clients ...*host) {
	s.t.Helper()
	config := fmt.Sprintf("interface eth0\nstart %s\nend %s\nlease_file %s\npidfile %s\noption subnet 255.255.255.0\noption domain %s\noption router %s\n",
		n.address(220), n.address(230), s.writeFile(h.name+".leases", ""), s.writeFile(h.name+".pid", ""), foreignDomain, n.address(1))
	for _, c := range clients {
		config += fmt.Sprintf("static_lease %s %s\n", c.mac, c.ip)
	}
	s.startDaemon(h, "busybox", "udhcpd", "-f", s.writeFile(h.name+".conf", config))
	s.eventually("udhcpd listens", func() error {
		if !strings.Contains(s.output(h, "cat", "/proc/net/udp"), fmt.Sprintf(":%04X ", dhcpv4.ServerPort)) {
			return errors.New("it has no socket")
		}
		return nil
	})
}

func leaseFromLAN(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet)
	machine := s.addMachine("lan", lab.SegmentProvider, n.address(2))
	vm := s.addVM("vm", n, w1, 11, unconfigured, withoutIPAddress, inGroups(egressOnly))
	managed := s.addVM("managed", n, w1, 12, unconfigured)
	s.startUdhcpd(machine, n, vm, managed)
	s.settle()
	s.expectLease(vm, foreignDomain)
	s.expectReach(vm, machine)
	s.expectLease(managed, "")
}

func tenantDHCPServer(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet, object{"dhcp": false})
	dhcpServer := s.addVM("server", n, w1, 2)
	clients := hosts{
		s.addVM("near", n, w1, 11, unconfigured, inGroups(egressOnly)),
		s.addVM("far", n, w2, 12, unconfigured, inGroups(egressOnly)),
		s.addVM("noip", n, w2, 13, unconfigured, withoutIPAddress),
	}
	stranger := s.addVM("blue", s.addNetwork("blue", l, firstSubnet, object{"dhcp": false}), w1, 2)
	r := s.addRouter("red", s.newMAC(), n)
	s.startUdhcpd(dhcpServer, n, clients...)
	s.settle()
	for _, c := range clients {
		s.expectLease(c, foreignDomain)
		s.expectReach(c, dhcpServer)
		s.expectSNAT(c, r)
		if frames := stranger.received(c.mac); len(frames) > 0 {
			s.t.Errorf("another tenant got %s", frames[0])
		}
	}
	if ack := s.exchange(clients[1], s.renewal(clients[1]), dhcpServer.endpoint()); ack.MessageType() != dhcpv4.MessageTypeAck || ack.DomainName() != foreignDomain {
		s.t.Errorf("the response to a renewal is %s, want udhcpd's ACK", ack.Summary())
	}
}

func rogueDHCPServer(s *site, l layout) {
	n := s.addNetwork("red", l, firstSubnet)
	rogue := s.addVM("rogue", n, w1, 11)
	clients := hosts{s.addVM("near", n, w1, 12, unconfigured), s.addVM("far", n, w2, 13, unconfigured)}
	s.startUdhcpd(rogue, n, clients...)
	s.settle()
	for _, c := range clients {
		s.expectLease(c, "")
		s.sendMarkers()
		if frames := rogue.received(c.mac); len(frames) > 0 {
			s.t.Errorf("the VM's server got %s", frames[0])
		}
	}
}

func (s *site) renewal(vm *host) *dhcpv4.DHCPv4 {
	s.t.Helper()
	request, err := dhcpv4.New(dhcpv4.WithHwAddr(vm.mac), dhcpv4.WithClientIP(vm.ip.AsSlice()), dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest))
	s.must(err)
	return request
}

func renewalOfFormerAddress(s *site, l layout) {
	red := s.addTenant("red", l)
	vm := s.addVM("vm", red.first, w1, 11)
	expect := func(want dhcpv4.MessageType) {
		s.t.Helper()
		s.settle()
		for _, to := range []endpoint{{red.mac, red.first.address(1)}, broadcast} {
			if got := s.exchange(vm, s.renewal(vm), to).MessageType(); got != want {
				s.t.Errorf("renewal to %s: %s, want %s", to.ip, got, want)
			}
		}
	}
	expect(dhcpv4.MessageTypeAck)
	s.updatePort(vm, object{"ipAddress": red.first.address(12)})
	expect(dhcpv4.MessageTypeNak)
	vm.ip = red.first.address(12)
	s.expectOffer(vm)
}

func dhcpFlood(s *site, l layout) {
	const (
		requests  = 6000
		batch     = 100 // fits the switch's receive queue, so that only the meter drops
		perSecond = 100
		burst     = 300
	)
	n := s.addNetwork("red", l, firstSubnet)
	flooder, neighbour := s.addVM("flooder", n, w1, 11), s.addVM("peer", n, w1, 12)
	s.settle()
	s.expectOffer(flooder)

	management := s.watchUplink(w1, lab.SegmentManagement)
	token := s.newToken()
	request := s.discover(flooder, dhcpv4.WithOption(dhcpv4.OptHostName(string(token))))
	began := time.Now()
	for sent := 0; sent < requests; sent += batch {
		for range batch {
			s.must(flooder.sendDHCP(request, broadcast))
		}
		if sent == requests/2 {
			s.expectOffer(neighbour)
		}
		s.sendMarkers()
	}
	s.expectOffer(neighbour) // follows the flood on the OpenFlow connection
	took := time.Since(began)
	forwarded := 0
	for _, f := range management.capture.Frames() {
		forwarded += bytes.Count(f.Data, token)
	}
	s.t.Logf("%d of %d requests in %s went to the server", forwarded, requests, took.Round(time.Millisecond))
	if limit := min(burst+int(took.Seconds()*perSecond), requests-1); forwarded == 0 || forwarded > limit {
		s.t.Errorf("%d requests went to the server, want 1 to %d", forwarded, limit)
	}
	s.expectOffer(flooder)
}
