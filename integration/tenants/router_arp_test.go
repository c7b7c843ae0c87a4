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

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/pause"
	"kvnet/southbound/flow"
)

// requestsFor counts the ARP requests and neighbour solicitations for an address that a host has seen.
func (h *host) requestsFor(ip netip.Addr) int {
	return len(h.capture.Matching(func(p gopacket.Packet) bool {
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
	logger := s.addVM("logger", red.first, w1, 11)
	client := s.addVM("client", red.first, w2, 12)
	machine := s.addExternalMachine()
	newAddress := s.newExternalIP
	if s.ipv6 {
		s.routeExternal6(red)
		newAddress = func() netip.Addr { return ipv6Of(s.newExternalIP()) }
	}
	dead := newAddress()
	s.settle()

	flood := logger.udpTo(endpoint{red.mac, dead})
	logLine := s.newToken()
	flooding, stop := context.WithCancel(s.ctx)
	var sender sync.WaitGroup
	defer sender.Wait()
	defer stop()
	start := time.Now()
	sender.Go(func() {
		for pause.For(flooding, 2*time.Millisecond) {
			_ = flood(logLine) // the last step needs one to arrive
		}
	})
	s.eventually("the requests are repeated", func() error {
		if n := machine.requestsFor(dead); n < 3 {
			return fmt.Errorf("there were %d", n)
		}
		return nil
	})
	for range 10 {
		silent := newAddress()
		s.addAddress(machine, silent)
		token := s.newToken()
		s.must(client.udpTo(endpoint{red.mac, silent})(token))
		s.waitReceived("the only packet for "+silent.String(), machine, token)
	}
	requests := machine.requestsFor(dead)
	took := time.Since(start)
	s.t.Logf("%d requests for the dead host in %s", requests, took.Round(time.Millisecond))
	if requests > 1+int(took.Seconds()) {
		s.t.Error("that is more than one a second")
	}
	s.addAddress(machine, dead)
	s.waitReceived("a packet for the host that is back", machine, logLine)
}

func (s *site) waitReceived(what string, h *host, token []byte) {
	s.t.Helper()
	s.eventually(what, func() error {
		if len(h.received(token)) == 0 {
			return fmt.Errorf("%s has not got it", h.name)
		}
		return nil
	})
}

func (s *site) hasLearned(mac net.HardwareAddr) bool {
	s.t.Helper()
	s.sendMarkers()
	return strings.Contains(s.dumpTable(gw1, lab.BrInt, flow.TableGwLearned), fmt.Sprintf("load:%#x->", []byte(mac)))
}

// neighbourLearning sends the frames of hosts in the external network, and checks to which MAC the router then sends.
func neighbourLearning(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	machine := s.addExternalMachine()
	member := s.addExternalMachine()
	s.discardUDP(red.public, machine)
	s.settle()
	floating := s.fromOutside(red.floating).to
	expectAfter := func(what string, send sender, ip netip.Addr, to, not *host) {
		s.t.Helper()
		s.must(send(nil))
		s.sendMarkers()
		s.FlushFlowCaches(s.ctx)
		s.expectArrival("after "+what, s.newDatagram(red.public, endpoint{red.mac, ip}), to, not)
	}
	s.expectExternalReach(red, machine.ip, machine)
	// That is what LVS with direct routing does, and a bond in mode balance-tlb.
	expectAfter("a packet with another source MAC", member.udpAs(endpoint{member.mac, machine.ip}, floating), machine.ip, machine, member)
	expectAfter("ARP with another source MAC", member.arpAs(machine.endpoint(), red.floating), machine.ip, machine, member)

	// Nobody answers ARP for these addresses.
	asking := endpoint{machine.mac, s.newExternalIP()}
	expectAfter("a request for the floating IP", machine.arpAs(asking, red.floating), asking.ip, machine, s.ext)
	expectAfter("gratuitous ARP of a known host", member.gratuitousARP(asking.ip), asking.ip, member, machine)
	static := endpoint{machine.mac, s.newExternalIP()}
	expectAfter("a packet of a host without ARP", machine.udpAs(static, floating), static.ip, machine, s.ext)

	stranger := endpoint{s.newMAC(), s.newExternalIP()}
	for _, send := range []sender{machine.arpAs(stranger, member.ip), machine.arpAs(stranger, stranger.ip), machine.udpAs(stranger, broadcast), machine.udpAs(stranger, multicast)} {
		s.must(send(nil))
	}
	if s.hasLearned(stranger.mac) || !s.hasLearned(machine.mac) {
		s.t.Errorf("the gateway must know %s and not %s:\n%s", machine.mac, stranger.mac, s.dumpTable(gw1, lab.BrInt, flow.TableGwLearned))
	}
}
