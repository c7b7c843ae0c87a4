package tenants

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/pause"
	"kvnet/southbound/flow"
)

// requestsFor counts the ARP requests and neighbour solicitations for an address that a host has seen.
func requestsFor(h *host, ip netip.Addr) int {
	return len(h.Capture.Matching(func(p gopacket.Packet) bool {
		if m, ok := p.Layer(layers.LayerTypeICMPv6NeighborSolicitation).(*layers.ICMPv6NeighborSolicitation); ok {
			return m.TargetAddress.Equal(ip.AsSlice())
		}
		a, ok := probe.ParseARP(p)
		return ok && !a.Reply && a.TargetIP == ip
	}))
}

// deadNeighbour has one VM send 500 datagrams a second to a log server that is down, while another uses silent hosts.
func deadNeighbour(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	logger := s.AddVM("logger", red.First, w1, 11)
	client := s.AddVM("client", red.First, w2, 12)
	machine := s.addExternalMachine()
	newAddress := s.NewExternalIP
	if s.IPv6 {
		s.RouteExternal6(red)
		newAddress = func() netip.Addr { return testsite.IPv6Of(s.NewExternalIP()) }
	}
	dead := newAddress()
	s.Settle()

	flood := logger.UDPTo(endpoint{MAC: red.MAC, IP: dead})
	logLine := s.NewToken()
	flooding, stop := context.WithCancel(s.Ctx)
	var sender sync.WaitGroup
	defer sender.Wait()
	defer stop()
	start := time.Now()
	sender.Go(func() {
		for pause.For(flooding, 2*time.Millisecond) {
			_ = flood(logLine) // the last step needs one to arrive
		}
	})
	s.Eventually("the requests are repeated", func() error {
		if n := requestsFor(machine, dead); n < 3 {
			return fmt.Errorf("there were %d", n)
		}
		return nil
	})
	for range 10 {
		silent := newAddress()
		s.AddAddress(machine, silent)
		token := s.NewToken()
		s.NoError(client.UDPTo(endpoint{MAC: red.MAC, IP: silent})(token))
		s.waitReceived("the only packet for "+silent.String(), machine, token)
	}
	requests := requestsFor(machine, dead)
	took := time.Since(start)
	s.T.Logf("%d requests for the dead host in %s", requests, took.Round(time.Millisecond))
	if requests > 1+int(took.Seconds()) {
		s.T.Error("that is more than one a second")
	}
	s.AddAddress(machine, dead)
	s.waitReceived("a packet for the host that is back", machine, logLine)
}

func (s *site) waitReceived(what string, h *host, token []byte) {
	s.T.Helper()
	s.Eventually(what, func() error {
		if len(h.Received(token)) == 0 {
			return fmt.Errorf("%s has not got it", h.Name)
		}
		return nil
	})
}

func (s *site) hasLearned(mac net.HardwareAddr) bool {
	s.T.Helper()
	s.SendMarkers()
	return strings.Contains(s.DumpTable(gw1, lab.BrInt, flow.TableGwLearned), fmt.Sprintf("load:%#x->", []byte(mac)))
}

// neighbourLearning sends the frames of hosts in the external network, and checks to which MAC the router then sends.
func neighbourLearning(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	machine := s.addExternalMachine()
	member := s.addExternalMachine()
	s.discardUDP(red.public, machine)
	s.Settle()
	floating := s.fromOutside(red.floating).To
	expectAfter := func(what string, send testsite.Sender, ip netip.Addr, to, not *host) {
		s.T.Helper()
		s.NoError(send(nil))
		s.SendMarkers()
		s.FlushFlowCaches(s.Ctx)
		s.expectArrival("after "+what, s.NewDatagram(red.public, endpoint{MAC: red.MAC, IP: ip}), to, not)
	}
	s.expectExternalReach(red, machine.Addr, machine)
	// That is what LVS with direct routing does, and a bond in mode balance-tlb.
	expectAfter("a packet with another source MAC", member.UDPAs(endpoint{MAC: member.MAC, IP: machine.Addr}, floating), machine.Addr, machine, member)
	expectAfter("ARP with another source MAC", member.ARPAs(machine.Endpoint(), red.floating), machine.Addr, machine, member)

	// Nobody answers ARP for these addresses.
	asking := endpoint{MAC: machine.MAC, IP: s.NewExternalIP()}
	expectAfter("a request for the floating IP", machine.ARPAs(asking, red.floating), asking.IP, machine, s.Upstream)
	expectAfter("gratuitous ARP of a known host", member.GratuitousARP(asking.IP), asking.IP, member, machine)
	static := endpoint{MAC: machine.MAC, IP: s.NewExternalIP()}
	expectAfter("a packet of a host without ARP", machine.UDPAs(static, floating), static.IP, machine, s.Upstream)

	stranger := endpoint{MAC: s.NewMAC(), IP: s.NewExternalIP()}
	for _, send := range []testsite.Sender{machine.ARPAs(stranger, member.Addr), machine.ARPAs(stranger, stranger.IP), machine.UDPAs(stranger, testsite.Broadcast), machine.UDPAs(stranger, testsite.Multicast)} {
		s.NoError(send(nil))
	}
	if s.hasLearned(stranger.MAC) || !s.hasLearned(machine.MAC) {
		s.T.Errorf("the gateway must know %s and not %s:\n%s", machine.MAC, stranger.MAC, s.DumpTable(gw1, lab.BrInt, flow.TableGwLearned))
	}
}
