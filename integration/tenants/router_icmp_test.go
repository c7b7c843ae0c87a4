package tenants

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

var internetIP = netip.MustParseAddr(lab.InternetIP)

// routedPath is a way through a router, and the address from which that router reports errors.
type routedPath struct {
	name     string
	datagram datagram
	to       *host
	reporter netip.Addr
}

// fromOutside returns a datagram from the upstream router to an external address.
func (s *site) fromOutside(address netip.Addr) datagram {
	s.t.Helper()
	reply, err := probe.RequestARP(s.within(timeout), s.ext.NS, "eth0", [6]byte(s.ext.mac), netip.MustParseAddr(lab.PeerIP), address)
	s.must(err)
	return s.newDatagram(s.ext, endpoint{reply.SenderMAC[:], address})
}

// responseThroughSNAT lets a VM send to the upstream router, and returns the response.
func (s *site) responseThroughSNAT(t *tenant, vm *host) datagram {
	s.t.Helper()
	return s.expectArrival("a request through SNAT", s.newDatagram(vm, endpoint{t.mac, s.ext.ip}), s.ext).response(s.ext)
}

// discardUDP keeps hosts from responding to datagrams with "port unreachable".
func (s *site) discardUDP(all ...*host) {
	s.t.Helper()
	for _, h := range all {
		s.openUDP(h, udpPort)
	}
}

func timeExceeded(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vm, public := s.addVM("vm", red.first, w1, 11, inGroups(egressOnly)), s.addVM("public", red.first, w2, 12)
	near, far := s.addVM("near", red.second, w1, 21), s.addVM("far", red.second, w2, 22)
	floating, vip := s.floatingIPOf(red, public), s.balancerOf(red.second, far)
	floatingVIP, _ := s.addFloatingIP("fip", red.router, "", vip)
	s.discardUDP(public, near, far, s.ext)
	s.settle()

	via := func(from *host, address netip.Addr) datagram { return s.newDatagram(from, endpoint{red.mac, address}) }
	gateway := red.first.address(1)
	for _, p := range []routedPath{
		{"on one worker", via(vm, near.ip), near, gateway},
		{"to another worker", via(vm, far.ip), far, gateway},
		{"from the second network", via(near, public.ip), public, red.second.address(1)},
		{"to a VIP", via(vm, vip), far, gateway},
		{"out through SNAT", via(vm, internetIP), s.ext, gateway},
		{"out through a floating IP", via(public, internetIP), s.ext, gateway},
		{"in through a floating IP", s.fromOutside(floating), public, floating},
		{"in through the floating IP of a VIP", s.fromOutside(floatingVIP), far, floatingVIP},
		{"in through SNAT", s.responseThroughSNAT(red, vm), vm, red.snat},
	} {
		s.expectICMPError("TTL 1 "+p.name, p.datagram.withTTL(1), ttlExceededAt(p.reporter), p.to)
		if a := s.expectArrival("TTL 2 "+p.name, p.datagram.withTTL(2), p.to); a.ip.TTL != 1 {
			s.t.Errorf("TTL 2 %s: it arrives with TTL %d, want 1", p.name, a.ip.TTL)
		}
	}
	s.expectArrival("TTL 1 inside a network", s.newDatagram(vm, public.endpoint()).withTTL(1), public)
}

func gatewayPings(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vms := hosts{s.addVM("vm", red.first, w1, 11, inGroups(egressOnly)), s.addVM("public", red.first, w2, 12), s.addVM("vm", red.second, w2, 21)}
	s.floatingIPOf(red, vms[1])
	s.settle()
	for _, ttl := range []string{"64", "1"} { // a router does not forward what is addressed to it
		for _, vm := range vms {
			s.setIPv4Option(vm.NS, "ip_default_ttl", ttl)
			for _, n := range []*network{red.first, red.second} {
				if err := probe.Ping(s.within(timeout), vm.NS, n.address(1)); err != nil {
					s.t.Fatalf("with TTL %s: %v", ttl, err)
				}
			}
		}
	}
}

// A router sends at most icmpBurst errors at once, and then icmpRate a second.
const (
	icmpRate  = 100
	icmpBurst = 100
)

func icmpMeter(s *site, l layoutPair) {
	red, blue := s.addMixedTenant("red", l), s.addMixedTenant("blue", l)
	redVM, blueVM := s.addVM("red", red.first, w1, 11), s.addVM("blue", blue.first, w1, 11)
	s.settle()
	expiring := func(t *tenant, vm *host) datagram { return s.newDatagram(vm, endpoint{t.mac, internetIP}).withTTL(1) }
	exceeded := ttlExceededAt(red.first.address(1))
	s.expectICMPError("before the flood", expiring(blue, blueVM), exceeded)

	toServer := s.watchUplink(gw1, lab.SegmentManagement)
	flood, other, token := expiring(red, redVM), expiring(blue, blueVM), s.newToken()
	start := time.Now()
	limit := func() int { return icmpBurst + int(icmpRate*(time.Since(start)+time.Second).Seconds()) }
	sent := 0
	for ; sent < 3*limit(); sent += 100 {
		if time.Since(start) > timeout {
			s.t.Fatalf("%d packets in %s are too few to exceed the limit", sent, timeout)
		}
		for range 100 { // as many as fit into the switch's receive buffer
			s.must(flood.send(token))
		}
		s.must(probe.AskUDP(s.within(timeout), s.markers[1].from.NS, 0, s.markers[1].to))
	}
	s.must(other.send(nil))
	s.eventually("another router responds to its only packet during the flood", func() error {
		if got := other.icmpErrors(); len(got) != 1 {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
	s.expectICMPError("after the flood", expiring(red, redVM), exceeded)

	forwarded := 0
	for _, f := range toServer.received(token) {
		forwarded += bytes.Count(f.Data, token)
	}
	if responses := len(flood.icmpErrors()); responses == 0 || forwarded == 0 || max(responses, forwarded) > limit() {
		s.t.Errorf("of %d packets, %d went to the server and %d got an error; want 1 to %d", sent, forwarded, responses, limit())
	}
}

// addRemoteHost adds a host two routers beyond the gateway. The second router, hop, has an MTU of 1200
// towards it. The upstream router forwards until the test ends.
func (s *site) addRemoteHost() (remote *host, hop netip.Addr) {
	s.t.Helper()
	middle, err := s.AddNamespace(s.ctx, s.newName("hop"))
	s.must(err)
	name, mac := s.newName("remote"), s.newMAC().String()
	end, err := s.AddNamespace(s.ctx, name)
	s.must(err)
	s.must(lab.Veth(s.ctx, s.ext.NS, "eth1", middle, "eth0"))
	s.must(lab.Veth(s.ctx, middle, "eth1", end, "eth0"))
	s.t.Cleanup(func() {
		s.setIPv4Option(s.ext.NS, "ip_forward", "0")
		s.ip(s.ext, "link", "del", "eth1")
	})
	s.must(end.DisableOffloads("eth0"))
	for ns, commands := range map[*netns.NS][]string{
		s.ext.NS: {"addr add 198.51.100.1/30 dev eth1", "route add 198.51.100.4/30 via 198.51.100.2"},
		middle: {
			"addr add 198.51.100.2/30 dev eth0", "addr add 198.51.100.5/30 dev eth1",
			"route add default via 198.51.100.1", "route add 198.51.100.6 dev eth1 mtu lock 1200",
		},
		end: {"link set eth0 address " + mac, "addr add 198.51.100.6/30 dev eth0", "route add default via 198.51.100.5"},
	} {
		s.setIPv4Option(ns, "ip_forward", "1")
		s.setIPv4Option(ns, "icmp_ratemask", "0")
		for _, c := range commands {
			s.must(ns.IP(s.ctx, strings.Fields(c)...))
		}
	}
	return s.newHost(&lab.Host{NS: end, Name: name}, mac, "198.51.100.6"), netip.MustParseAddr("198.51.100.2")
}

func icmpErrorsThroughNAT(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	ssh := s.addGroup(s.newName("ssh"), object{"direction": "ingress", "protocol": "TCP", "portRangeMin": tcpPort, "portRangeMax": tcpPort},
		object{"direction": "ingress", "protocol": "UDP"})
	public, private := s.addVM("public", red.first, w1, 11, inGroups(egressOnly, ssh)), s.addVM("private", red.first, w2, 12, inGroups(egressOnly))
	floating := s.floatingIPOf(red, public)
	remote, hop := s.addRemoteHost()
	s.settle()

	large := strings.Repeat("0123456789", 6000)
	if err := s.openFrom(remote, 0, floating).Echo(large, timeout); err != nil {
		s.t.Errorf("download from the floating IP: %v", err)
	}
	if err := s.openFrom(private, 0, remote.ip).Echo(large, timeout); err != nil {
		s.t.Errorf("upload through SNAT: %v", err)
	}
	for _, vm := range (hosts{private, public}) {
		for i, want := range []icmpError{ttlExceededAt(red.first.address(1)), ttlExceededAt(s.ext.ip), ttlExceededAt(hop), portUnreachableAt(remote.ip)} {
			s.expectICMPError(fmt.Sprintf("traceroute from %s, hop %d", vm.name, i+1), s.newDatagram(vm, endpoint{red.mac, remote.ip}).withTTL(uint8(i+1)), want)
		}
		s.expectICMPError("too large for the hop, from "+vm.name, s.newDatagram(vm, endpoint{red.mac, remote.ip}).withDF(1201), tooLargeAt(hop, 1200), remote)
	}
	s.expectICMPError("to a closed port of the floating IP", s.fromOutside(floating), portUnreachableAt(floating))
	s.expectICMPError("to a closed port of a neighbour's floating IP", s.newDatagram(private, endpoint{red.mac, floating}), portUnreachableAt(floating))
}
