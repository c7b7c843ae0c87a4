package tenants

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// foreignDomain is in the leases of udhcpd, and not in kvnet's.
const foreignDomain = "udhcpd.test"

func (s *site) discover(vm *host, modifiers ...dhcpv4.Modifier) *dhcpv4.DHCPv4 {
	s.T.Helper()
	request, err := dhcpv4.NewDiscovery(vm.MAC, modifiers...)
	s.NoError(err)
	return request
}

// sendDHCP sends a request from the address in its ciaddr.
func sendDHCP(h *host, request *dhcpv4.DHCPv4, to endpoint) error {
	source, _ := netip.AddrFromSlice(request.ClientIPAddr.To4())
	return h.SendUDP(endpoint{MAC: h.MAC, IP: source}, to, dhcpv4.ClientPort, dhcpv4.ServerPort, request.ToBytes())
}

// dhcpResponses returns the responses to a request that the host has received.
func dhcpResponses(h *host, request *dhcpv4.DHCPv4) (responses []*dhcpv4.DHCPv4) {
	for _, f := range h.Received(request.TransactionID[:]) {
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
	s.T.Helper()
	s.Eventually(fmt.Sprintf("%s of %s to %s", request.MessageType(), vm.Name, to.IP), func() error {
		if len(dhcpResponses(vm, request)) > 0 {
			return nil
		}
		s.NoError(sendDHCP(vm, request, to))
		return errors.New("no response")
	})
	return dhcpResponses(vm, request)[0]
}

func (s *site) expectOffer(vm *host) {
	s.T.Helper()
	if offer := s.exchange(vm, s.discover(vm), testsite.Broadcast); !offer.YourIPAddr.Equal(vm.Addr.AsSlice()) {
		s.T.Errorf("%s is offered %s, want %s", vm.Name, offer.YourIPAddr, vm.Addr)
	}
}

// expectLease has a real client configure a VM. The domain tells which server answered.
func (s *site) expectLease(vm *host, domain string) {
	s.T.Helper()
	var lease map[string]string
	s.Eventually("a lease for "+vm.Name, func() (err error) {
		lease, err = probe.Lease(s.Ctx, vm.NS, "eth0")
		return err
	})
	if lease["ip"] != vm.Addr.String() || lease["domain"] != domain {
		s.T.Errorf("%s got address %q and domain %q, want %s and %q", vm.Name, lease["ip"], lease["domain"], vm.Addr, domain)
	}
}

// startUdhcpd runs a DHCP server that gives each client the address that the test expects it to have.
func (s *site) startUdhcpd(h *host, n *testsite.Network, clients ...*host) {
	s.T.Helper()
	config := fmt.Sprintf("interface eth0\nstart %s\nend %s\nlease_file %s\npidfile %s\noption subnet 255.255.255.0\noption domain %s\noption router %s\n",
		n.Address(220), n.Address(230), s.writeFile(h.Name+".leases", ""), s.writeFile(h.Name+".pid", ""), foreignDomain, n.Address(1))
	for _, c := range clients {
		config += fmt.Sprintf("static_lease %s %s\n", c.MAC, c.Addr)
	}
	s.startDaemon(h, "busybox", "udhcpd", "-f", s.writeFile(h.Name+".conf", config))
	s.Eventually("udhcpd listens", func() error {
		if !strings.Contains(s.Output(h, "cat", "/proc/net/udp"), fmt.Sprintf(":%04X ", dhcpv4.ServerPort)) {
			return errors.New("it has no socket")
		}
		return nil
	})
}

func leaseFromLAN(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet)
	machine := s.AddMachine("lan", lab.SegmentProvider, n.Address(2))
	vm := s.AddVM("vm", n, w1, 11, testsite.Unconfigured, testsite.WithoutIPAddress, testsite.InGroups(testsite.EgressOnly))
	managed := s.AddVM("managed", n, w1, 12, testsite.Unconfigured)
	s.startUdhcpd(machine, n, vm, managed)
	s.Settle()
	s.expectLease(vm, foreignDomain)
	s.ExpectReach(vm, machine)
	s.expectLease(managed, "")
}

func tenantDHCPServer(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet, object{"dhcp": false})
	dhcpServer := s.AddVM("server", n, w1, 2)
	clients := hosts{
		s.AddVM("near", n, w1, 11, testsite.Unconfigured, testsite.InGroups(testsite.EgressOnly)),
		s.AddVM("far", n, w2, 12, testsite.Unconfigured, testsite.InGroups(testsite.EgressOnly)),
		s.AddVM("noip", n, w2, 13, testsite.Unconfigured, testsite.WithoutIPAddress),
	}
	stranger := s.AddVM("blue", s.AddNetwork("blue", l, testsite.FirstSubnet, object{"dhcp": false}), w1, 2)
	r := s.AddRouter("red", s.NewMAC(), n)
	s.startUdhcpd(dhcpServer, n, clients...)
	s.Settle()
	for _, c := range clients {
		s.expectLease(c, foreignDomain)
		s.ExpectReach(c, dhcpServer)
		s.ExpectSNAT(c, r)
		if frames := stranger.Received(c.MAC); len(frames) > 0 {
			s.T.Errorf("another tenant got %s", frames[0])
		}
	}
	if ack := s.exchange(clients[1], s.renewal(clients[1]), dhcpServer.Endpoint()); ack.MessageType() != dhcpv4.MessageTypeAck || ack.DomainName() != foreignDomain {
		s.T.Errorf("the response to a renewal is %s, want udhcpd's ACK", ack.Summary())
	}
}

func rogueDHCPServer(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet)
	rogue := s.AddVM("rogue", n, w1, 11)
	clients := hosts{s.AddVM("near", n, w1, 12, testsite.Unconfigured), s.AddVM("far", n, w2, 13, testsite.Unconfigured)}
	s.startUdhcpd(rogue, n, clients...)
	s.Settle()
	for _, c := range clients {
		s.expectLease(c, "")
		s.SendMarkers()
		if frames := rogue.Received(c.MAC); len(frames) > 0 {
			s.T.Errorf("the VM's server got %s", frames[0])
		}
	}
}

func (s *site) renewal(vm *host) *dhcpv4.DHCPv4 {
	s.T.Helper()
	request, err := dhcpv4.New(dhcpv4.WithHwAddr(vm.MAC), dhcpv4.WithClientIP(vm.Addr.AsSlice()), dhcpv4.WithMessageType(dhcpv4.MessageTypeRequest))
	s.NoError(err)
	return request
}

func renewalOfFormerAddress(s *site, l layout) {
	red := s.AddTenant("red", l)
	vm := s.AddVM("vm", red.First, w1, 11)
	expect := func(want dhcpv4.MessageType) {
		s.T.Helper()
		s.Settle()
		for _, to := range []endpoint{{MAC: red.MAC, IP: red.First.Address(1)}, testsite.Broadcast} {
			if got := s.exchange(vm, s.renewal(vm), to).MessageType(); got != want {
				s.T.Errorf("renewal to %s: %s, want %s", to.IP, got, want)
			}
		}
	}
	expect(dhcpv4.MessageTypeAck)
	s.UpdatePort(vm, object{"ipAddress": red.First.Address(12)})
	expect(dhcpv4.MessageTypeNak)
	vm.Addr = red.First.Address(12)
	s.expectOffer(vm)
}

func dhcpFlood(s *site, l layout) {
	const (
		requests  = 6000
		batch     = 100 // fits the switch's receive queue, so that only the meter drops
		perSecond = 100
		burst     = 300
	)
	n := s.AddNetwork("red", l, testsite.FirstSubnet)
	flooder, neighbour := s.AddVM("flooder", n, w1, 11), s.AddVM("peer", n, w1, 12)
	s.Settle()
	s.expectOffer(flooder)

	management := s.WatchUplink(w1, lab.SegmentManagement)
	token := s.NewToken()
	request := s.discover(flooder, dhcpv4.WithOption(dhcpv4.OptHostName(string(token))))
	began := time.Now()
	for sent := 0; sent < requests; sent += batch {
		for range batch {
			s.NoError(sendDHCP(flooder, request, testsite.Broadcast))
		}
		if sent == requests/2 {
			s.expectOffer(neighbour)
		}
		s.SendMarkers()
	}
	s.expectOffer(neighbour) // follows the flood on the OpenFlow connection
	took := time.Since(began)
	forwarded := 0
	for _, f := range management.Capture.Frames() {
		forwarded += bytes.Count(f.Data, token)
	}
	s.T.Logf("%d of %d requests in %s went to the server", forwarded, requests, took.Round(time.Millisecond))
	if limit := min(burst+int(took.Seconds()*perSecond), requests-1); forwarded == 0 || forwarded > limit {
		s.T.Errorf("%d requests went to the server, want 1 to %d", forwarded, limit)
	}
	s.expectOffer(flooder)
}
