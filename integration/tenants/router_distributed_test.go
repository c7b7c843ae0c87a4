package tenants

import (
	"bytes"
	"fmt"
	"net/netip"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// watchTunnels captures what the nodes send into tunnels.
func (s *site) watchTunnels() (all hosts) {
	s.t.Helper()
	for _, node := range s.Nodes() {
		all = append(all, s.watchUplink(node, lab.SegmentTunnels))
	}
	return all
}

// expectRoutedOnWorker checks that a packet for an address passes one router, and a tunnel only if its
// receiver is on another worker.
func (s *site) expectRoutedOnWorker(tunnels hosts, r *router, from *host, address netip.Addr, to *host, not ...*host) {
	s.t.Helper()
	what := fmt.Sprintf("from %s on %s to %s on %s", from.name, from.worker, to.name, to.worker)
	a := s.expectArrival(what, s.newDatagram(from, endpoint{r.mac, address}), to, not...)
	if a.ip.TTL != initialTTL-1 || !bytes.Equal(a.ethernet.SrcMAC, r.mac) || !bytes.Equal(a.ethernet.DstMAC, to.mac) {
		s.t.Errorf("%s: %s > %s with TTL %d, want %s > %s with TTL %d", what, a.ethernet.SrcMAC, a.ethernet.DstMAC, a.ip.TTL, r.mac, to.mac, initialTTL-1)
	}
	crossed, want := 0, 1
	if from.worker == to.worker {
		want = 0
	}
	for _, t := range tunnels {
		crossed += len(t.received(a.payload))
	}
	if crossed != want {
		s.t.Errorf("%s: it crosses %d tunnels, want %d", what, crossed, want)
	}
}

func distributedRouting(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	vm, client := s.addVM("vm", red.first, w1, 11), s.addVM("client", red.first, w1, 12, inGroups(egressOnly))
	near, far := s.addVM("near", red.second, w1, 21), s.addVM("far", red.second, w2, 22)
	blueVMs := hosts{s.addVM("blue", blue.second, w1, 22), s.addVM("blue", blue.second, w2, 21)}
	s.floatingIPOf(red, far)
	s.settle()

	tunnels := s.watchTunnels()
	for _, peer := range (hosts{near, far}) {
		s.expectRoutedOnWorker(tunnels, red.router, vm, peer.ip, peer, blueVMs...)
		s.expectRoutedOnWorker(tunnels, red.router, peer, vm.ip, vm, blueVMs...)
		s.expectReach(client, peer)
		s.expectDrop("to a VM without ingress rules", peer.udpTo(endpoint{red.mac, client.ip}), client)
	}
	s.expectDrop("to another tenant's router", vm.udpTo(endpoint{blue.mac, near.ip}), append(blueVMs, near, far)...)
}

// openFrom opens a connection from a port of a client, and checks that data passes both ways.
func (s *site) openFrom(client *host, port uint16, address netip.Addr) *probe.Connection {
	s.t.Helper()
	c, err := probe.OpenTCPFrom(s.within(timeout), client.NS, port, netip.AddrPortFrom(address, tcpPort))
	if err != nil {
		s.t.Fatalf("from port %d: %v", port, err)
	}
	s.t.Cleanup(func() { _ = c.Reset() }) // it may be closed already
	s.must(c.Echo("ping", timeout))
	return c
}

// memberAndVIP reuses client ports, so that the member sees the same connection arrive in two ways.
func memberAndVIP(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	member := s.addVM("member", red.second, w2, 21, inGroups(ingressOnly))
	clients := hosts{s.addVM("far", red.first, w1, 11, inGroups(egressOnly)), s.addVM("near", red.first, w2, 12, inGroups(egressOnly))}
	vip := s.balancerOf(red.second, member)
	echo, err := probe.ServeUDP(member.NS, netip.AddrPortFrom(member.ip, udpPort))
	s.must(err)
	defer echo.Close()
	s.settle()

	for _, client := range clients {
		s.expectConnection(client, vip, member, client.ip)
		s.expectReach(client, member)
		for i, order := range [][]netip.Addr{{vip, member.ip}, {member.ip, vip}} {
			closed, reset := uint16(20000+i), uint16(21000+i)
			for _, address := range order {
				s.must(s.openFrom(client, closed, address).Close())
				s.sendMarkers()
			}
			for _, address := range append(order, order...) {
				s.must(s.openFrom(client, reset, address).Reset())
				s.sendMarkers()
				// A UDP flow has no end, so only the member's worker can tell which way a response must take.
				if l.first.isTunnel() && l.second.isTunnel() {
					s.must(probe.AskUDP(s.within(timeout), client.NS, reset, netip.AddrPortFrom(address, udpPort)))
				}
			}
		}
	}
}

func routingWithoutGateway(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vm := s.addVM("vm", red.first, w1, 11)
	peers := hosts{s.addVM("near", red.second, w1, 21), s.addVM("far", red.second, w2, 22), s.addVM("member", red.second, w2, 23), s.addVM("member", red.second, w1, 24)}
	vip := s.balancerOf(red.second, peers[2:]...)
	s.settle()
	s.openFrom(vm, 0, vip)
	var held []*probe.Connection
	for _, peer := range peers {
		held = append(held, s.openFrom(vm, 0, peer.ip))
	}
	expectRouting := func() {
		s.t.Helper()
		for i, peer := range peers {
			s.ip(vm, "neigh", "flush", "all")
			s.ip(peer, "neigh", "flush", "all")
			s.must(held[i].Echo("ping", timeout))
			s.expectReach(vm, peer)
			s.expectReach(peer, vm)
		}
	}

	s.withoutGateway(red.router, expectRouting, func() {
		s.expectReach(vm, s.addVM("late", red.second, w2, 25))
		expectRouting()
	})
}
