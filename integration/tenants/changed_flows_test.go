package tenants

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// TestChangedDestinations changes load balancers and floating IPs under flows that keep their port and never pause.
func TestChangedDestinations(t *testing.T) {
	t.Parallel()
	routed := layoutPair{vxlan, geneveBrInt}
	s := newRouterSite(t)
	s.run("IPv4", true, func(s *site) {
		s.runFlowCases(routed, true)
		s.runFlowCases(layoutPair{vlan, vlan}, false)
		s.run("forwarded port", true, func(s *site) { changedForward(s, routed) })
		s.run("only member", true, func(s *site) { memberLeavesFromItsPort(s, routed) })
		s.run("fragments", false, func(s *site) { changedFloatingIP(s, routed) })
	})
	s.run("IPv6", false, func(s *site) {
		s.overIPv6().runFlowCases(routed, false)
		s.runFlowCases(layoutPair{first: vxlanOnBrInt}, false)
	})
}

func TestChangedDestinationsOnCombinedNode(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1})
	s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
	s.runFlowCases(layoutPair{vxlanOnBrInt, vxlanOnBrInt}, false)
}

// steadyFlow is UDP from one port, or a ping with one id.
type steadyFlow struct {
	name   string
	conn   net.PacketConn
	to     netip.AddrPort // port 0: a ping
	id     uint16
	length int // of the payload, at least
}

func (s *site) openFlow(from *host, to netip.AddrPort, localPort uint16) *steadyFlow {
	s.T.Helper()
	network, local := "udp", netip.AddrPortFrom(from.Addr, localPort).String()
	if to.Port() == 0 {
		if network, local = "ip4:icmp", from.Addr.String(); from.Addr.Is6() {
			network = "ip6:ipv6-icmp"
		}
	}
	f := &steadyFlow{name: fmt.Sprintf("%s from %s to %s", network, from.Name, to), to: to, id: uint16(s.Next())}
	s.NoError(from.Do(func() (err error) {
		f.conn, err = net.ListenPacket(network, local)
		return err
	}))
	s.T.Cleanup(func() { _ = f.conn.Close() })
	return f
}

func (f *steadyFlow) send(token []byte) error {
	payload := slices.Concat(token, make([]byte, max(0, f.length-len(token))))
	if f.to.Port() != 0 {
		_, err := f.conn.WriteTo(payload, net.UDPAddrFromAddrPort(f.to))
		return err
	}
	message := slices.Concat([]byte{layers.ICMPv6TypeEchoRequest, 0, 0, 0, byte(f.id >> 8), byte(f.id), 0, 0}, payload)
	if f.to.Addr().Is4() { // Linux computes only the checksum of ICMPv6
		frame, err := probe.Serialize(&layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeEchoRequest, 0), Id: f.id}, gopacket.Payload(payload))
		if message = frame; err != nil {
			return err
		}
	}
	_, err := f.conn.WriteTo(message, &net.IPAddr{IP: f.to.Addr().AsSlice()})
	return err
}

// awaitResponse waits a moment for the echo of a token, which must come from the flow's destination.
func (f *steadyFlow) awaitResponse(token []byte) error {
	if err := f.conn.SetReadDeadline(time.Now().Add(ovs.Patience(200 * time.Millisecond))); err != nil {
		return err
	}
	for buffer := make([]byte, 4096); ; {
		n, from, err := f.conn.ReadFrom(buffer)
		switch {
		case err != nil:
			return err
		case !bytes.Contains(buffer[:n], token):
		case from.String() != f.to.String() && from.String() != f.to.Addr().String():
			return fmt.Errorf("the response is from %s", from)
		default:
			return nil
		}
	}
}

func saw(h *host, token []byte) bool {
	return slices.ContainsFunc(h.Capture.Frames(), func(f probe.Frame) bool { return bytes.Contains(f.Data, token) })
}

// soon fails unless a check passes within 3 s. On a busy machine it still gets ten attempts.
func (s *site) soon(what string, check func() error) {
	s.T.Helper()
	deadline := time.Now().Add(ovs.Patience(3 * time.Second))
	for attempt := 1; ; attempt++ {
		err := check()
		if err == nil {
			return
		}
		if attempt >= 10 && time.Now().After(deadline) {
			s.T.Errorf("%s: %v", what, err)
			return
		}
		s.SendMarkers()
	}
}

// expectFlows checks that a host soon responds to each flow. All flows send meanwhile, so that none pauses.
func (s *site) expectFlows(when string, at *host, flows ...*steadyFlow) {
	s.T.Helper()
	s.soon(when, func() (all error) {
		for _, f := range flows {
			token := s.NewToken()
			s.NoError(f.send(token))
			err := f.awaitResponse(token)
			if !saw(at, token) {
				err = fmt.Errorf("%s does not get it", at.Name)
			}
			if err != nil {
				all = errors.Join(all, fmt.Errorf("%s: %w", f.name, err))
			}
		}
		return all
	})
}

// flowScene is a load balancer with a client on each path. Its members share a worker, and so its translations.
type flowScene struct {
	*balancer
	former, next    *host
	client, insider *host
	public          netip.Addr
}

func (s *site) runFlowCases(l layoutPair, short bool) {
	s.run(l.String(), short, func(s *site) {
		b := s.newBalancer("red", l)
		c := &flowScene{balancer: b, public: b.vip, next: s.addMember(b, w2, 21)}
		c.client, c.insider = s.AddVM("client", b.clients, w1, 11), s.AddVM("insider", b.members, w2, 12)
		if s.IPv6 {
			s.RouteExternal6(b.Tenant)
		} else {
			c.public, _ = s.AddFloatingIP("fip", b.Router, "", b.vip)
		}
		s.setMembers(b, c.next)
		for i, x := range []struct {
			name  string
			test  func(*site, *flowScene, []*steadyFlow)
			short bool
		}{
			{"deleted", deletedFormerMember, true},
			{"stopped", stoppedFormerMember, false},
			{"DOWN", memberGoesDown, false},
			{"made again", balancerMadeAgain, false},
			{"target port", changedTargetPort, true},
			{"rules", changedRules, false},
			{"new leader", changeBeforeNewLeader, false},
		} {
			s.run(x.name, x.short, func(s *site) {
				c.former = s.addMember(b, w2, 30+i)
				s.setMembers(b, c.former)
				var flows []*steadyFlow
				for _, port := range []uint16{testsite.UDPPort, 0} {
					flows = append(flows, s.openFlow(s.Upstream, netip.AddrPortFrom(c.public, port), 0),
						s.openFlow(c.client, b.at(port), 0), s.openFlow(c.insider, b.at(port), 0))
					if c.public != b.vip {
						flows = append(flows, s.openFlow(c.client, netip.AddrPortFrom(c.public, port), 0))
					}
				}
				s.expectFlows("at first", c.former, flows...)
				x.test(s, c, flows)
			})
		}
	})
}

func withoutPings(flows []*steadyFlow) []*steadyFlow {
	return slices.DeleteFunc(slices.Clone(flows), func(f *steadyFlow) bool { return f.to.Port() == 0 })
}

func deletedFormerMember(s *site, c *flowScene, flows []*steadyFlow) {
	s.setMembers(c.balancer, c.next)
	for range 2 {
		s.expectFlows("while the former member runs", c.former, flows...)
	}
	s.DeleteVM(c.former)
	s.Settle()
	s.expectFlows("after its deletion", c.next, flows...)
	s.Eventually("trace agrees", func() error {
		r := s.Request(http.MethodGet, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&udp=%d", c.insider.MAC, c.vip, testsite.UDPPort), nil)
		if !strings.Contains(r.Body, `"works":true`) || !strings.Contains(r.Body, c.next.Name) {
			return errors.New(r.Body)
		}
		return nil
	})
}

func stoppedFormerMember(s *site, c *flowScene, flows []*steadyFlow) {
	s.UpdatePort(c.former, object{"deviceId": s.integrationBridgeOf(c.former.Worker)}) // so the port keeps a worker
	s.setMembers(c.balancer, c.next)
	s.Unplug(c.former)
	s.Settle()
	s.expectFlows("after the former member has stopped", c.next, flows...)
}

func (s *site) integrationBridgeOf(worker string) string {
	s.T.Helper()
	for _, n := range s.NodeBody().Nodes {
		if n.Hostname == worker {
			return n.IntegrationBridge
		}
	}
	s.T.Fatalf("no node %s", worker)
	return ""
}

// awaitMemberState waits until a load balancer reports a state.
func (s *site) awaitMemberState(b *balancer, state string) {
	s.T.Helper()
	s.Eventually("a member is "+state, func() error {
		if body := s.Request(http.MethodGet, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil).Body; !strings.Contains(body, `"`+state+`"`) {
			return errors.New(body)
		}
		return nil
	})
}

func memberGoesDown(s *site, c *flowScene, flows []*steadyFlow) {
	const checkedPort = 8080
	harness.ServeTCP(s.T, c.next.NS, netip.AddrPortFrom(c.next.Addr, checkedPort))
	c.body["healthCheck"] = refusalCheck(checkedPort)
	defer delete(c.body, "healthCheck")
	s.setMembers(c.balancer, c.former, c.next)
	s.awaitMemberState(c.balancer, "DOWN")
	s.Settle()
	s.expectFlows("after the member is DOWN", c.next, flows...)
}

func balancerMadeAgain(s *site, c *flowScene, flows []*steadyFlow) {
	s.Delete("loadbalancer", fmt.Sprint(c.body["name"]))
	c.body["members"] = []netip.Addr{c.next.Addr}
	s.Send(http.MethodPost, server.NetworkingPath+"/loadbalancer", c.body)
	s.Settle()
	s.expectFlows("with the new load balancer", c.next, flows...)
}

// changedTargetPort leads the flows to a port that the load balancer serves too.
func changedTargetPort(s *site, c *flowScene, flows []*steadyFlow) {
	service := harness.ServeUDP(s.T, c.former.NS, netip.AddrPortFrom(c.former.Addr, closedPort))
	rules, _ := c.body["rules"].([]object)
	rules[1]["targetPort"] = closedPort
	defer func() { rules[1]["targetPort"] = testsite.UDPPort }()
	s.writeBalancer(c.balancer, nil)
	for _, f := range withoutPings(flows) {
		s.soon(f.name, func() error {
			before := len(service.Peers())
			if s.expectFlows("with the new target port", c.former, f); len(service.Peers()) == before {
				return errors.New("it does not reach the new target port")
			}
			return nil
		})
	}
}

func changedRules(s *site, c *flowScene, flows []*steadyFlow) {
	for field, value := range map[string]any{
		"rules":        []object{{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort}},
		"sourceRanges": []string{testsite.HostPrefix(c.members.Address(99))},
	} {
		before := c.body[field]
		s.writeBalancer(c.balancer, object{field: value})
		for _, f := range flows {
			token := s.NewToken()
			for range 2 {
				s.NoError(f.send(token))
				s.SendMarkers()
			}
			if saw(c.former, token) {
				s.T.Errorf("%s arrives although %s exclude it", f.name, field)
			}
		}
		if before == nil {
			before = []string{}
		}
		s.writeBalancer(c.balancer, object{field: before})
		if ovs.InKernel() {
			s.expectFlows("with the former "+field, c.former, flows...)
			continue
		}
		s.expectFlows("with the former "+field, c.former, withoutPings(flows)...)
		// The userspace conntrack frees the tuple of a deleted entry at its next sweep, and cannot remap a ping.
		for _, f := range flows {
			s.Eventually(f.name, func() error {
				token := s.NewToken()
				return errors.Join(f.send(token), f.awaitResponse(token))
			})
		}
	}
}

// changeBeforeNewLeader leaves the flows to a leader that has never heard of their member.
func changeBeforeNewLeader(s *site, c *flowScene, flows []*steadyFlow) {
	s.setMembers(c.balancer, c.next)
	s.DeleteVM(c.former)
	s.Settle()
	s.NoError(s.Kill())
	for _, f := range flows {
		s.NoError(f.send(s.NewToken()))
	}
	s.NoError(s.Start(s.Ctx))
	s.WaitHealthy(s.Ctx)
	s.Settle()
	s.expectFlows("under the new leader", c.next, flows...)
}

func changedForward(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	client, first, second := s.AddVM("client", red.First, w1, 11), s.AddVM("first", red.Second, w2, 21), s.addServer(red.Second, w1, 22)
	service := harness.ServeUDP(s.T, first.NS, netip.AddrPortFrom(first.Addr, testsite.UDPPort))
	at := netip.AddrPortFrom(red.SNAT, 2222)
	forwarded := s.addForward(red, red.Second, 200, at, first)
	s.Settle()
	flows := []*steadyFlow{s.openFlow(s.Upstream, at, 0), s.openFlow(client, at, 0)}
	s.expectFlows("at first", first, flows...)
	const peerPort = 7000
	peer := s.openFlow(s.Upstream, at, peerPort)
	s.expectFlows("the peer", first, peer)

	// The member goes on sending to its peer, which is a flow through SNAT now.
	s.Delete("floating-ip", forwarded.id)
	s.Settle()
	s.NoError(errors.Join(service.Close(), peer.conn.Close()))
	harness.ServeUDP(s.T, s.Upstream.NS, netip.AddrPortFrom(s.Upstream.Addr, peerPort))
	s.expectFlows("without the forwarded port", s.Upstream, s.openFlow(first, netip.AddrPortFrom(s.Upstream.Addr, peerPort), testsite.UDPPort))

	s.addForward(red, red.Second, 201, at, second)
	s.Settle()
	s.expectFlows("with the port forwarded to another VM", second, flows...)
}

// changedFloatingIP moves the floating IP of a VM under flows of fragments, which pass conntrack.
func changedFloatingIP(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	at := netip.AddrPortFrom(s.NewExternalIP(), testsite.UDPPort)
	f := s.openFlow(s.Upstream, at, 0)
	f.length = 2000
	for i, worker := range []string{w1, w2} {
		vm, id := s.addServer(red.First, worker, 11+i), s.NewName("fip")
		s.Add("floating-ip", id, object{
			"id": id, "routerName": red.Name, "networkName": "external", "floatingIp": at.Addr(), "fixedIp": vm.Addr, "vmName": vm.Name,
		})
		s.Settle()
		s.expectFlows("to "+vm.Name, vm, f)
		s.Delete("floating-ip", id)
	}
}

func memberLeavesFromItsPort(s *site, l layoutPair) {
	const port, peerPort = 4500, 7001
	red := s.addMixedTenant("red", l)
	member, other, public := s.AddVM("member", red.Second, w2, 21), s.AddVM("other", red.Second, w1, 22), s.addServer(red.First, w1, 11)
	name, vip, floating, stranger := s.NewName("lb"), red.Second.Address(200), s.floatingIPOf(red, public), s.addExternalMachine()
	s.Add("loadbalancer", name, object{
		"name": name, "vip": vip, "networkId": red.Second.ID, "members": []netip.Addr{member.Addr}, "sourceRanges": []string{testsite.HostPrefix(s.Upstream.Addr), testsite.HostPrefix(floating)},
		"rules": []object{{"protocol": "UDP", "portRangeMin": port, "portRangeMax": port}},
	})
	s.shareAddress(s.NewName("fip"), red.Router, red.SNAT, vip)
	s.Settle()

	own, foreign := s.openUDP(member, port), s.openUDP(other, port)
	peer, excluded := s.openUDP(s.Upstream, peerPort), s.openUDP(stranger, peerPort)
	for _, c := range []struct {
		what     string
		from, to *net.UDPConn
		address  netip.Addr
		kept     bool
	}{
		{"the member", own, peer, s.Upstream.Addr, true},
		{"another VM", foreign, peer, s.Upstream.Addr, false},
		{"the member, to a host outside of sourceRanges", own, excluded, stranger.Addr, false},
		{"the member, to a floating IP of its router", own, s.openUDP(public, peerPort), floating, false},
	} {
		for range 2 {
			seen := s.expectDatagram("from "+c.what, c.from, netip.AddrPortFrom(c.address, peerPort), c.to, s.NewToken())
			if seen.Addr() != red.SNAT || (seen.Port() == port) != c.kept {
				s.T.Errorf("%s leaves from %s", c.what, seen)
			}
			if source := s.expectDatagram("to "+c.what, c.to, seen, c.from, s.NewToken()); source.Addr() != c.address {
				s.T.Errorf("the response to %s is from %s", c.what, source)
			}
		}
	}
}
