package tenants

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
)

// entrance is an address and port at which hosts outside reach a VM.
type entrance struct {
	name    string
	address netip.Addr
	port    uint16
	vm      *host
}

// addEntrances returns every kind of entrance that the site's family has.
func (s *site) addEntrances(t *testsite.Tenant, public, member *host) []entrance {
	s.T.Helper()
	vip := s.balancerOf(t.Second, member)
	if s.IPv6 {
		s.RouteExternal6(t)
		return []entrance{{"a routed address", public.Addr, testsite.UDPPort, public}, {"a routed VIP", vip, testsite.UDPPort, member}}
	}
	floatingVIP, _ := s.AddFloatingIP("fip", t.Router, "", vip)
	shared := s.addForward(t, t.Second, 201, netip.AddrPortFrom(t.SNAT, 2221), s.AddVM("server", t.Second, w1, 22))
	return []entrance{
		{"a floating IP", s.floatingIPOf(t, public), testsite.UDPPort, public},
		{"a load balancer's floating IP", floatingVIP, testsite.UDPPort, member},
		{"a forwarded port", t.SNAT, shared.at.Port(), shared.member},
	}
}

// insideSourcesFromOutside lets a host outside send from each kind of address that a group may trust.
func insideSourcesFromOutside(s *site, l layoutPair) {
	red, hub := s.addMixedTenant("red", l), s.addTenantIn("hub", l, hubSubnets)
	public, member := s.AddVM("public", red.First, w1, 11), s.AddVM("member", red.Second, w2, 21)
	entrances := s.addEntrances(red, public, member)
	s.peer(red, hub)
	// The halves of a default route cut off no client.
	behind := testsite.Network{Subnet: "10.77.0", IPv6: s.IPv6}
	var routes []object
	for _, destination := range map[bool][]string{false: {"0.0.0.0/1", "128.0.0.0/1"}, true: {"::/1", "8000::/1"}}[s.IPv6] {
		routes = append(routes, staticRoute(destination, public.Addr))
	}
	s.UpdateRouter(red, object{"peerings": []object{entryFor(hub)}, "routes": append(routes, staticRoute(behind.Prefix(), public.Addr))})
	s.Settle()

	listed := testsite.Network{Subnet: strings.TrimSuffix(hubSubnets[0], "0") + "9", IPv6: s.IPv6} // in the cidrs, but in no network
	for _, e := range entrances {
		datagram := func() testsite.Datagram {
			d := s.toRouted(red, e.address)
			d.DstPort = e.port
			return d
		}
		s.expectArrival("to "+e.name, datagram(), e.vm)
		for _, source := range []netip.Addr{red.First.Address(12), red.Second.Address(12), red.Second.Address(1), hub.First.Address(12), listed.Address(12), behind.Address(5)} {
			forged := datagram()
			s.ExpectDrop(fmt.Sprintf("from %s to %s", source, e.name), func(payload []byte) error {
				return forged.SendAs(endpoint{MAC: s.Upstream.MAC, IP: source}, payload)
			}, e.vm)
		}
	}
}

// forgedHealthCheck pings a member from outside, with the source of the checks that its groups let in.
func forgedHealthCheck(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	member := s.AddVM("member", red.First, w1, 11, testsite.InGroups(testsite.EgressOnly))
	s.writeBalancer(&balancer{body: red.First.VIPFields(200)}, object{
		"name": s.NewName("lb"), "networkId": red.First.ID, "members": []netip.Addr{member.Addr},
		"rules": []object{{"protocol": "ICMP"}}, "healthCheck": object{"type": "PING", "interval": 1},
	})
	to := s.toRouted(red, s.publicAddress(red, member)).To
	_, err := member.Capture.Wait(s.Within(timeout), 1, func(p gopacket.Packet) bool {
		return bytes.Equal(ipHeaderOf(p).SrcIP, red.First.Address(1).AsSlice()) && (p.Layer(layers.LayerTypeICMPv4) != nil || p.Layer(layers.LayerTypeICMPv6Echo) != nil)
	})
	s.NoError(err)

	echoRequest := map[bool]uint8{false: layers.ICMPv4TypeEchoRequest, true: layers.ICMPv6TypeEchoRequest}[s.IPv6]
	s.expectNoFrame("a ping from the gateway address", s.icmpFromOutside(red.First.Address(1), to, echoRequest, nil), member)
}

// errorsFromInsideSources has a router on the path whose address is also one of an internal network.
func errorsFromInsideSources(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	closed := testsite.InGroups(testsite.EgressOnly)
	vms := hosts{s.AddVM("public", red.First, w1, 11, closed), s.AddVM("private", red.First, w2, 12, closed)}
	s.publicAddress(red, vms[0])

	hop := red.Second.Address(77)
	timeExceeded := map[bool]uint8{false: layers.ICMPv4TypeTimeExceeded, true: layers.ICMPv6TypeTimeExceeded}[s.IPv6]
	for _, vm := range vms {
		request := s.NewDatagram(vm, endpoint{MAC: red.MAC, IP: s.Upstream.Addr})
		got := s.expectArrival("a request of "+vm.Name, request, s.Upstream)
		quote := s.Upstream.Received(got.payload)[0].Packet().LinkLayer().LayerPayload()
		send := s.icmpFromOutside(hop, got.response(s.Upstream).To, timeExceeded, quote)
		s.Eventually("the error at "+vm.Name, func() error {
			s.NoError(send(nil))
			s.SendMarkers()
			if errors := icmpErrors(request); !slices.Contains(errors, ttlExceededAt(hop)) {
				return fmt.Errorf("it has got %v", errors)
			}
			return nil
		})
	}
}

// publicAddress makes a VM reachable from outside, and returns the address at which it is.
func (s *site) publicAddress(t *testsite.Tenant, vm *host) netip.Addr {
	s.T.Helper()
	defer s.Settle()
	if s.IPv6 {
		s.RouteExternal6(t)
		return vm.Addr
	}
	return s.floatingIPOf(t, vm)
}

// icmpFromOutside sends an ICMP message with any source from the upstream router. The payload follows the body.
func (s *site) icmpFromOutside(source netip.Addr, to endpoint, icmpType uint8, body []byte) testsite.Sender {
	from := endpoint{MAC: s.Upstream.MAC, IP: source}
	if source.Is6() {
		return s.Upstream.ICMP6(testsite.Message6{From: from, To: to, Kind: icmpType, Body: slices.Concat(make([]byte, 4), body)})
	}
	return func(payload []byte) error {
		ethernet, ip := testsite.Headers(from, to, layers.IPProtocolICMPv4)
		icmp := &layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(icmpType, 0)}
		return s.Upstream.SendLayers(ethernet, ip, icmp, gopacket.Payload(slices.Concat(body, payload)))
	}
}

// expectNoFrame is ExpectDrop for ICMP, which that ignores.
func (s *site) expectNoFrame(what string, send testsite.Sender, to *host) {
	s.T.Helper()
	token := s.NewToken()
	for range 2 {
		s.NoError(send(token))
		s.SendMarkers()
	}
	if frames := to.Capture.Matching(func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), token) }); len(frames) > 0 {
		s.T.Errorf("%s: %s got %d frames, want none", what, to.Name, len(frames))
	}
}
