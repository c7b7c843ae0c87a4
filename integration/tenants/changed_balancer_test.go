package tenants

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/server"
)

// TestChangedBalancers combines load balancers with bandwidth limits, smaller MTUs and IPv6 clients.
func TestChangedBalancers(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	l := layoutPair{vxlan, geneveBrInt}
	s := newRouterSite(t)
	s.run("limit", true, func(s *site) { checksPassLimits(s, l) })
	s.overIPv6()
	s.run("limit6", true, func(s *site) { checksPassLimits(s, l) })
	s.run("too big", true, func(s *site) { tooBigForVIP6(s, l) })
	s.run("affinity", true, func(s *site) { affinityOfPrefixes(s, l) })
}

// checksPassLimits keeps both limits of a member used up.
func checksPassLimits(s *site, l layoutPair) {
	const httpPort = 8080
	b := s.newBalancer("red", l)
	member := s.AddVM("member", b.members, w2, 21, limited(object{egressKbps: slowKbps, ingressKbps: slowKbps}))
	neighbour := s.AddVM("near", b.members, w1, 22)
	s.serveHTTP(member, httpPort)
	s.setMembers(b, member)
	out, in := s.NewDatagram(member, neighbour.Endpoint()), s.NewDatagram(neighbour, member.Endpoint())
	for range 3 {
		for range 30 {
			s.NoError(errors.Join(out.WithDF(1300).Send(nil), in.WithDF(1300).Send(nil)))
		}
		s.SendMarkers()
	}
	ctx, stop := context.WithCancel(s.Ctx)
	var flood sync.WaitGroup
	defer func() { stop(); flood.Wait() }()
	flood.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			if err := errors.Join(out.Send(nil), in.Send(nil)); err != nil {
				s.T.Error(err)
				return
			}
		}
	})

	path := server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"]))
	for _, check := range []object{{"type": "HTTP", "port": httpPort, "path": "/"}, {"type": "PING"}} {
		maps.Copy(check, object{"interval": 2, "timeout": 2})
		s.writeBalancer(b, object{"healthCheck": nil})
		s.RunIP(member, "neigh", "flush", "all") // it has to resolve the gateway address too
		s.writeBalancer(b, object{"healthCheck": check})
		s.Eventually(fmt.Sprint("the member passes its check by ", check["type"]), func() error {
			body := s.Request(http.MethodGet, path, nil).Body
			if !strings.Contains(body, `"UP"`) || strings.Contains(body, `"DOWN"`) || strings.Contains(body, `"UNKNOWN"`) {
				return errors.New(body)
			}
			return nil
		})
		// Packets like those of checks stay limited between VMs.
		for _, pair := range []hosts{{member, neighbour}, {neighbour, member}} {
			s.ExpectDrop("from "+pair[0].Name, likeCheck(pair[0], pair[1], httpPort, pair[0] == member), pair[1])
		}
	}
}

// likeCheck sends a large TCP segment with the ports of a check, or of its response.
func likeCheck(h *host, to *host, port layers.TCPPort, response bool) testsite.Sender {
	return func(payload []byte) error {
		tcp, padded := &layers.TCP{SrcPort: 600, DstPort: port, SYN: true}, gopacket.Payload(append(make([]byte, 1200), payload...))
		if response {
			tcp.SrcPort, tcp.DstPort = tcp.DstPort, tcp.SrcPort
		}
		if h.Addr.Is6() {
			ethernet, ip := testsite.Headers6(h.Endpoint(), to.Endpoint(), layers.IPProtocolTCP)
			return errors.Join(tcp.SetNetworkLayerForChecksum(ip), h.SendLayers(ethernet, ip, tcp, padded))
		}
		ethernet, ip := testsite.Headers(h.Endpoint(), to.Endpoint(), layers.IPProtocolTCP)
		return errors.Join(tcp.SetNetworkLayerForChecksum(ip), h.SendLayers(ethernet, ip, tcp, padded))
	}
}

// serveHTTP responds with more than slowKbps passes before a check times out.
func (s *site) serveHTTP(h *host, port uint16) {
	s.T.Helper()
	service := &http.Server{ReadHeaderTimeout: timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Padding", strings.Repeat("x", 1000))
	})}
	var serving sync.WaitGroup
	s.T.Cleanup(func() { _ = service.Close(); serving.Wait() })
	for _, network := range []string{"tcp4", "tcp6"} {
		s.NoError(h.Bind(func() error {
			listener, err := net.Listen(network, fmt.Sprint(":", port))
			if err == nil {
				serving.Go(func() { _ = service.Serve(listener) })
			}
			return err
		}))
	}
}

func tooBigForVIP6(s *site, l layoutPair) {
	const mtu = 1400
	b := s.newBalancer("red", l)
	member := s.addMember(b, w2, 21)
	s.RouteExternal6(b.Tenant)
	s.setMembers(b, member)
	for _, length := range []int{1440, 3000} {
		s.run(fmt.Sprint(length), true, func(s *site) {
			s.RunIP(s.Upstream, "-6", "route", "flush", "cache")
			f := s.openFlow(s.Upstream, b.at(testsite.UDPPort), 0)
			s.expectFlows("a small datagram", member, f) // in userspace, the first must fit in one packet
			f.length = length
			s.expectFlows("a large datagram", member, f)
			if route := s.Output(s.Upstream, "ip", "route", "get", b.vip.String()); !strings.Contains(route, fmt.Sprint("mtu ", mtu)) {
				s.T.Errorf("the client's route is %q, want MTU %d; the last error is %s", route, mtu, lastICMP(s.Upstream.Capture))
			}
		})
	}
}

// affinityOfPrefixes has clients that differ only in their subnet, or only in their site.
func affinityOfPrefixes(s *site, l layoutPair) {
	b := s.newBalancer("red", l)
	members := hosts{s.addMember(b, w1, 21), s.addMember(b, w2, 22)}
	s.RouteExternal6(b.Tenant)
	b.body["sessionAffinity"] = 3600
	s.setMembers(b, members...)
	for _, pattern := range []string{"2001:db8:f:%x::1", "2001:db8:f%02x::1"} {
		clients := map[*host]int{}
		for n := range 16 {
			client := netip.MustParseAddr(fmt.Sprintf(pattern, n))
			s.AddAddress(s.Upstream, client)
			f, token := s.openFlow(&host{Host: s.Upstream.Host, Name: s.Upstream.Name, Addr: client}, b.at(testsite.UDPPort), 0), s.NewToken()
			s.soon(f.name, func() error { return errors.Join(f.send(token), f.awaitResponse(token)) })
			for _, m := range members {
				if saw(m, token) {
					clients[m]++
				}
			}
		}
		if clients[members[0]] < 4 || clients[members[1]] < 4 {
			s.T.Errorf("of the clients %s the members get %d and %d", pattern, clients[members[0]], clients[members[1]])
		}
	}
}

// Linux translates a flow that has had no reply only when it is committed again.
func TestOneWayFlowsFollowTheirLoadBalancer(t *testing.T) {
	t.Parallel()
	s := newRouterSite(t)
	run := func(family string) {
		s.run(family+" on workers", true, func(s *site) { oneWayFlowsFollow(s, layoutPair{vxlan, geneveBrInt}) })
		s.run(family+" on the gateway", true, func(s *site) { oneWayFlowsFollow(s, layoutPair{vlan, vlan}) })
	}
	run("IPv4")
	s.overIPv6()
	run("IPv6")
}

func oneWayFlowsFollow(s *site, l layoutPair) {
	b := s.newBalancer("red", l)
	first, second := s.AddVM("first", b.members, w2, 21), s.AddVM("second", b.members, w2, 22)
	var flows []testsite.Datagram
	for _, client := range (hosts{s.AddVM("far", b.clients, w1, 11), s.AddVM("near", b.members, w1, 12)}) {
		d := s.NewDatagram(client, endpoint{MAC: b.MAC, IP: b.vip})
		d.DstPort = closedPort
		flows = append(flows, d)
	}
	expectAt := func(member *host, port uint16) {
		b.body["rules"] = []object{{"protocol": "UDP", "portRangeMin": closedPort, "portRangeMax": closedPort, "targetPort": port}}
		s.setMembers(b, member)
		for _, d := range flows {
			// The datagrams that find a stale entry are dropped.
			s.Eventually(fmt.Sprintf("the flow of %s reaches port %d of %s", d.From.Name, port, member.Name), func() error {
				payload := []byte(s.NewName("payload") + ".")
				s.NoError(d.Send(payload))
				s.SendMarkers()
				for _, frame := range member.Received(payload) {
					packet := frame.Packet()
					udp, _ := packet.TransportLayer().(*layers.UDP)
					if udp != nil && uint16(udp.DstPort) == port && packet.NetworkLayer().NetworkFlow().Dst().String() == member.Addr.String() {
						return nil
					}
				}
				return errors.New("it has not arrived there")
			})
		}
	}
	expectAt(first, closedPort+1)
	expectAt(first, closedPort+2)
	s.DeleteVM(first) // a former member keeps its flows while it runs
	expectAt(second, closedPort+2)
}
