package tenants

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

var internetIP = netip.MustParseAddr(lab.InternetIP)

// routedPath is a way through a router, and the address from which that router reports errors.
type routedPath struct {
	name     string
	datagram testsite.Datagram
	to       *host
	reporter netip.Addr
}

// fromOutside returns a datagram from the upstream router to an external address.
func (s *site) fromOutside(address netip.Addr) testsite.Datagram {
	s.T.Helper()
	reply, err := probe.RequestARP(s.Within(timeout), s.Upstream.NS, "eth0", [6]byte(s.Upstream.MAC), netip.MustParseAddr(lab.PeerIP), address)
	s.NoError(err)
	return s.NewDatagram(s.Upstream, endpoint{MAC: reply.SenderMAC[:], IP: address})
}

// responseThroughSNAT lets a VM send to the upstream router, and returns the response.
func (s *site) responseThroughSNAT(t *testsite.Tenant, vm *host) testsite.Datagram {
	s.T.Helper()
	return s.expectArrival("a request through SNAT", s.NewDatagram(vm, endpoint{MAC: t.MAC, IP: s.Upstream.Addr}), s.Upstream).response(s.Upstream)
}

// discardUDP keeps hosts from responding to datagrams with "port unreachable".
func (s *site) discardUDP(all ...*host) {
	s.T.Helper()
	for _, h := range all {
		s.openUDP(h, testsite.UDPPort)
	}
}

func timeExceeded(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vm, public := s.AddVM("vm", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly)), s.AddVM("public", red.First, w2, 12)
	near, far := s.AddVM("near", red.Second, w1, 21), s.AddVM("far", red.Second, w2, 22)
	floating, vip := s.floatingIPOf(red, public), s.balancerOf(red.Second, far)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", vip)
	s.discardUDP(public, near, far, s.Upstream)
	s.Settle()

	via := func(from *host, address netip.Addr) testsite.Datagram {
		return s.NewDatagram(from, endpoint{MAC: red.MAC, IP: address})
	}
	gateway := red.First.Address(1)
	for _, p := range []routedPath{
		{"on one worker", via(vm, near.Addr), near, gateway},
		{"to another worker", via(vm, far.Addr), far, gateway},
		{"from the second network", via(near, public.Addr), public, red.Second.Address(1)},
		{"to a VIP", via(vm, vip), far, gateway},
		{"out through SNAT", via(vm, internetIP), s.Upstream, gateway},
		{"out through a floating IP", via(public, internetIP), s.Upstream, gateway},
		{"in through a floating IP", s.fromOutside(floating), public, floating},
		{"in through the floating IP of a VIP", s.fromOutside(floatingVIP), far, floatingVIP},
		{"in through SNAT", s.responseThroughSNAT(red, vm), vm, red.SNAT},
	} {
		s.expectICMPError("TTL 1 "+p.name, p.datagram.WithTTL(1), ttlExceededAt(p.reporter), p.to)
		if a := s.expectArrival("TTL 2 "+p.name, p.datagram.WithTTL(2), p.to); a.ip.TTL != 1 {
			s.T.Errorf("TTL 2 %s: it arrives with TTL %d, want 1", p.name, a.ip.TTL)
		}
	}
	s.expectArrival("TTL 1 inside a network", s.NewDatagram(vm, public.Endpoint()).WithTTL(1), public)
}

func gatewayPings(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	vms := hosts{s.AddVM("vm", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly)), s.AddVM("public", red.First, w2, 12), s.AddVM("vm", red.Second, w2, 21)}
	s.floatingIPOf(red, vms[1])
	s.Settle()
	for _, ttl := range []string{"64", "1"} { // a router does not forward what is addressed to it
		for _, vm := range vms {
			s.setIPv4Option(vm.NS, "ip_default_ttl", ttl)
			for _, n := range []*testsite.Network{red.First, red.Second} {
				if err := probe.Ping(s.Within(timeout), vm.NS, n.Address(1)); err != nil {
					s.T.Fatalf("with TTL %s: %v", ttl, err)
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
	redVM, blueVM := s.AddVM("red", red.First, w1, 11), s.AddVM("blue", blue.First, w1, 11)
	s.Settle()
	expiring := func(t *testsite.Tenant, vm *host) testsite.Datagram {
		return s.NewDatagram(vm, endpoint{MAC: t.MAC, IP: internetIP}).WithTTL(1)
	}
	exceeded := ttlExceededAt(red.First.Address(1))
	s.expectICMPError("before the flood", expiring(blue, blueVM), exceeded)

	toServer := s.WatchUplink(gw1, lab.SegmentManagement)
	flood, other, token := expiring(red, redVM), expiring(blue, blueVM), s.NewToken()
	start := time.Now()
	limit := func() int { return icmpBurst + int(icmpRate*(time.Since(start)+time.Second).Seconds()) }
	sent := 0
	for ; sent < 3*limit(); sent += 100 {
		if time.Since(start) > timeout {
			s.T.Fatalf("%d packets in %s are too few to exceed the limit", sent, timeout)
		}
		for range 100 { // as many as fit into the switch's receive buffer
			s.NoError(flood.Send(token))
		}
		s.NoError(probe.AskUDP(s.Within(timeout), s.Markers[1].From.NS, 0, s.Markers[1].To))
	}
	s.NoError(other.Send(nil))
	s.Eventually("another router responds to its only packet during the flood", func() error {
		if got := icmpErrors(other); len(got) != 1 {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
	s.expectICMPError("after the flood", expiring(red, redVM), exceeded)

	forwarded := 0
	for _, f := range toServer.Received(token) {
		forwarded += bytes.Count(f.Data, token)
	}
	if responses := len(icmpErrors(flood)); responses == 0 || forwarded == 0 || max(responses, forwarded) > limit() {
		s.T.Errorf("of %d packets, %d went to the server and %d got an error; want 1 to %d", sent, forwarded, responses, limit())
	}
}

// addRemoteHost adds a host two routers beyond the gateway. The second router, hop, has an MTU of 1200
// towards it. The upstream router forwards until the test ends.
func (s *site) addRemoteHost() (remote *host, hop netip.Addr) {
	s.T.Helper()
	middle, err := s.AddNamespace(s.Ctx, s.NewName("hop"))
	s.NoError(err)
	name, mac := s.NewName("remote"), s.NewMAC().String()
	end, err := s.AddNamespace(s.Ctx, name)
	s.NoError(err)
	s.NoError(lab.Veth(s.Ctx, s.Upstream.NS, "eth1", middle, "eth0"))
	s.NoError(lab.Veth(s.Ctx, middle, "eth1", end, "eth0"))
	s.T.Cleanup(func() {
		s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
		s.RunIP(s.Upstream, "link", "del", "eth1")
	})
	s.NoError(end.DisableOffloads("eth0"))
	for ns, commands := range map[*netns.NS][]string{
		s.Upstream.NS: {"addr add 198.51.100.1/30 dev eth1", "route add 198.51.100.4/30 via 198.51.100.2"},
		middle: {
			"addr add 198.51.100.2/30 dev eth0", "addr add 198.51.100.5/30 dev eth1",
			"route add default via 198.51.100.1", "route add 198.51.100.6 dev eth1 mtu lock 1200",
		},
		end: {"link set eth0 address " + mac, "addr add 198.51.100.6/30 dev eth0", "route add default via 198.51.100.5"},
	} {
		s.setIPv4Option(ns, "ip_forward", "1")
		s.setIPv4Option(ns, "icmp_ratemask", "0")
		for _, c := range commands {
			s.NoError(ns.IP(s.Ctx, strings.Fields(c)...))
		}
	}
	return s.NewHost(&lab.Host{NS: end, Name: name}, mac, "198.51.100.6"), netip.MustParseAddr("198.51.100.2")
}

func icmpErrorsThroughNAT(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	ssh := s.AddGroup(s.NewName("ssh"), object{"direction": "ingress", "protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort},
		object{"direction": "ingress", "protocol": "UDP"})
	public, private := s.AddVM("public", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly, ssh)), s.AddVM("private", red.First, w2, 12, testsite.InGroups(testsite.EgressOnly))
	floating := s.floatingIPOf(red, public)
	remote, hop := s.addRemoteHost()
	s.Settle()

	large := strings.Repeat("0123456789", 6000)
	if err := s.openFrom(remote, 0, floating).Echo(large, timeout); err != nil {
		s.T.Errorf("download from the floating IP: %v", err)
	}
	if err := s.openFrom(private, 0, remote.Addr).Echo(large, timeout); err != nil {
		s.T.Errorf("upload through SNAT: %v", err)
	}
	for _, vm := range (hosts{private, public}) {
		for i, want := range []icmpError{ttlExceededAt(red.First.Address(1)), ttlExceededAt(s.Upstream.Addr), ttlExceededAt(hop), portUnreachableAt(remote.Addr)} {
			s.expectICMPError(fmt.Sprintf("traceroute from %s, hop %d", vm.Name, i+1), s.NewDatagram(vm, endpoint{MAC: red.MAC, IP: remote.Addr}).WithTTL(uint8(i+1)), want)
		}
		s.expectICMPError("too large for the hop, from "+vm.Name, s.NewDatagram(vm, endpoint{MAC: red.MAC, IP: remote.Addr}).WithDF(1201), tooLargeAt(hop, 1200), remote)
	}
	s.expectICMPError("to a closed port of the floating IP", s.fromOutside(floating), portUnreachableAt(floating))
	s.expectICMPError("to a closed port of a neighbour's floating IP", s.NewDatagram(private, endpoint{MAC: red.MAC, IP: floating}), portUnreachableAt(floating))
}
