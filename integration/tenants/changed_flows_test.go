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
	s.setIPv4Option(s.ext.NS, "ip_forward", "0")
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
	s.t.Helper()
	network, local := "udp", netip.AddrPortFrom(from.ip, localPort).String()
	if to.Port() == 0 {
		if network, local = "ip4:icmp", from.ip.String(); from.ip.Is6() {
			network = "ip6:ipv6-icmp"
		}
	}
	f := &steadyFlow{name: fmt.Sprintf("%s from %s to %s", network, from.name, to), to: to, id: uint16(s.next())}
	s.must(from.Do(func() (err error) {
		f.conn, err = net.ListenPacket(network, local)
		return err
	}))
	s.t.Cleanup(func() { _ = f.conn.Close() })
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

func (h *host) saw(token []byte) bool {
	return slices.ContainsFunc(h.capture.Frames(), func(f probe.Frame) bool { return bytes.Contains(f.Data, token) })
}

// soon fails unless a check passes within 3 s. On a busy machine it still gets ten attempts.
func (s *site) soon(what string, check func() error) {
	s.t.Helper()
	deadline := time.Now().Add(ovs.Patience(3 * time.Second))
	for attempt := 1; ; attempt++ {
		err := check()
		if err == nil {
			return
		}
		if attempt >= 10 && time.Now().After(deadline) {
			s.t.Errorf("%s: %v", what, err)
			return
		}
		s.sendMarkers()
	}
}

// expectFlows checks that a host soon responds to each flow. All flows send meanwhile, so that none pauses.
func (s *site) expectFlows(when string, at *host, flows ...*steadyFlow) {
	s.t.Helper()
	s.soon(when, func() (all error) {
		for _, f := range flows {
			token := s.newToken()
			s.must(f.send(token))
			err := f.awaitResponse(token)
			if !at.saw(token) {
				err = fmt.Errorf("%s does not get it", at.name)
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
		c.client, c.insider = s.addVM("client", b.clients, w1, 11), s.addVM("insider", b.members, w2, 12)
		if s.ipv6 {
			s.routeExternal6(b.tenant)
		} else {
			c.public, _ = s.addFloatingIP("fip", b.router, "", b.vip)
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
				for _, port := range []uint16{udpPort, 0} {
					flows = append(flows, s.openFlow(s.ext, netip.AddrPortFrom(c.public, port), 0),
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
	s.deleteVM(c.former)
	s.settle()
	s.expectFlows("after its deletion", c.next, flows...)
	s.eventually("trace agrees", func() error {
		r := s.request(http.MethodGet, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&udp=%d", c.insider.mac, c.vip, udpPort), nil)
		if !strings.Contains(r.body, `"works":true`) || !strings.Contains(r.body, c.next.name) {
			return errors.New(r.body)
		}
		return nil
	})
}

func stoppedFormerMember(s *site, c *flowScene, flows []*steadyFlow) {
	s.updatePort(c.former, object{"deviceId": s.integrationBridgeOf(c.former.worker)}) // so the port keeps a worker
	s.setMembers(c.balancer, c.next)
	s.unplug(c.former)
	s.settle()
	s.expectFlows("after the former member has stopped", c.next, flows...)
}

func (s *site) integrationBridgeOf(worker string) string {
	s.t.Helper()
	for _, n := range s.NodeBody().Nodes {
		if n.Hostname == worker {
			return n.IntegrationBridge
		}
	}
	s.t.Fatalf("no node %s", worker)
	return ""
}

// awaitMemberState waits until a load balancer reports a state.
func (s *site) awaitMemberState(b *balancer, state string) {
	s.t.Helper()
	s.eventually("a member is "+state, func() error {
		if body := s.request(http.MethodGet, server.ObjectPath("loadbalancer", fmt.Sprint(b.body["name"])), nil).body; !strings.Contains(body, `"`+state+`"`) {
			return errors.New(body)
		}
		return nil
	})
}

func memberGoesDown(s *site, c *flowScene, flows []*steadyFlow) {
	const checkedPort = 8080
	harness.ServeTCP(s.t, c.next.NS, netip.AddrPortFrom(c.next.ip, checkedPort))
	c.body["healthCheck"] = refusalCheck(checkedPort)
	defer delete(c.body, "healthCheck")
	s.setMembers(c.balancer, c.former, c.next)
	s.awaitMemberState(c.balancer, "DOWN")
	s.settle()
	s.expectFlows("after the member is DOWN", c.next, flows...)
}

func balancerMadeAgain(s *site, c *flowScene, flows []*steadyFlow) {
	s.write(http.MethodDelete, server.ObjectPath("loadbalancer", fmt.Sprint(c.body["name"])), nil)
	c.body["members"] = []netip.Addr{c.next.ip}
	s.write(http.MethodPost, server.NetworkingPath+"/loadbalancer", c.body)
	s.settle()
	s.expectFlows("with the new load balancer", c.next, flows...)
}

// changedTargetPort leads the flows to a port that the load balancer serves too.
func changedTargetPort(s *site, c *flowScene, flows []*steadyFlow) {
	service := harness.ServeUDP(s.t, c.former.NS, netip.AddrPortFrom(c.former.ip, closedPort))
	rules, _ := c.body["rules"].([]object)
	rules[1]["targetPort"] = closedPort
	defer func() { rules[1]["targetPort"] = udpPort }()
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
		"rules":        []object{{"protocol": "TCP", "portRangeMin": tcpPort, "portRangeMax": tcpPort}},
		"sourceRanges": []string{hostPrefix(c.members.address(99))},
	} {
		before := c.body[field]
		s.writeBalancer(c.balancer, object{field: value})
		for _, f := range flows {
			token := s.newToken()
			for range 2 {
				s.must(f.send(token))
				s.sendMarkers()
			}
			if c.former.saw(token) {
				s.t.Errorf("%s arrives although %s exclude it", f.name, field)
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
			s.eventually(f.name, func() error {
				token := s.newToken()
				return errors.Join(f.send(token), f.awaitResponse(token))
			})
		}
	}
}

// changeBeforeNewLeader leaves the flows to a leader that has never heard of their member.
func changeBeforeNewLeader(s *site, c *flowScene, flows []*steadyFlow) {
	s.setMembers(c.balancer, c.next)
	s.deleteVM(c.former)
	s.settle()
	s.must(s.Kill())
	for _, f := range flows {
		s.must(f.send(s.newToken()))
	}
	s.must(s.Start(s.ctx))
	s.WaitHealthy(s.ctx)
	s.settle()
	s.expectFlows("under the new leader", c.next, flows...)
}

func changedForward(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	client, first, second := s.addVM("client", red.first, w1, 11), s.addVM("first", red.second, w2, 21), s.addServer(red.second, w1, 22)
	service := harness.ServeUDP(s.t, first.NS, netip.AddrPortFrom(first.ip, udpPort))
	at := netip.AddrPortFrom(red.snat, 2222)
	forwarded := s.addForward(red, red.second, 200, at, first)
	s.settle()
	flows := []*steadyFlow{s.openFlow(s.ext, at, 0), s.openFlow(client, at, 0)}
	s.expectFlows("at first", first, flows...)
	const peerPort = 7000
	peer := s.openFlow(s.ext, at, peerPort)
	s.expectFlows("the peer", first, peer)

	// The member goes on sending to its peer, which is a flow through SNAT now.
	s.write(http.MethodDelete, server.ObjectPath("floating-ip", forwarded.id), nil)
	s.settle()
	s.must(errors.Join(service.Close(), peer.conn.Close()))
	harness.ServeUDP(s.t, s.ext.NS, netip.AddrPortFrom(s.ext.ip, peerPort))
	s.expectFlows("without the forwarded port", s.ext, s.openFlow(first, netip.AddrPortFrom(s.ext.ip, peerPort), udpPort))

	s.addForward(red, red.second, 201, at, second)
	s.settle()
	s.expectFlows("with the port forwarded to another VM", second, flows...)
}

// changedFloatingIP moves the floating IP of a VM under flows of fragments, which pass conntrack.
func changedFloatingIP(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	at := netip.AddrPortFrom(s.newExternalIP(), udpPort)
	f := s.openFlow(s.ext, at, 0)
	f.length = 2000
	for i, worker := range []string{w1, w2} {
		vm, id := s.addServer(red.first, worker, 11+i), s.newName("fip")
		s.create("floating-ip", id, object{
			"id": id, "routerName": red.name, "networkName": "external", "floatingIp": at.Addr(), "fixedIp": vm.ip, "vmName": vm.name,
		})
		s.settle()
		s.expectFlows("to "+vm.name, vm, f)
		s.write(http.MethodDelete, server.ObjectPath("floating-ip", id), nil)
	}
}

func memberLeavesFromItsPort(s *site, l layoutPair) {
	const port, peerPort = 4500, 7001
	red := s.addMixedTenant("red", l)
	member, other, public := s.addVM("member", red.second, w2, 21), s.addVM("other", red.second, w1, 22), s.addServer(red.first, w1, 11)
	name, vip, floating, stranger := s.newName("lb"), red.second.address(200), s.floatingIPOf(red, public), s.addExternalMachine()
	s.create("loadbalancer", name, object{
		"name": name, "vip": vip, "networkId": red.second.id, "members": []netip.Addr{member.ip}, "sourceRanges": []string{hostPrefix(s.ext.ip), hostPrefix(floating)},
		"rules": []object{{"protocol": "UDP", "portRangeMin": port, "portRangeMax": port}},
	})
	s.shareAddress(s.newName("fip"), red.router, red.snat, vip)
	s.settle()

	own, foreign := s.openUDP(member, port), s.openUDP(other, port)
	peer, excluded := s.openUDP(s.ext, peerPort), s.openUDP(stranger, peerPort)
	for _, c := range []struct {
		what     string
		from, to *net.UDPConn
		address  netip.Addr
		kept     bool
	}{
		{"the member", own, peer, s.ext.ip, true},
		{"another VM", foreign, peer, s.ext.ip, false},
		{"the member, to a host outside of sourceRanges", own, excluded, stranger.ip, false},
		{"the member, to a floating IP of its router", own, s.openUDP(public, peerPort), floating, false},
	} {
		for range 2 {
			seen := s.expectDatagram("from "+c.what, c.from, netip.AddrPortFrom(c.address, peerPort), c.to, s.newToken())
			if seen.Addr() != red.snat || (seen.Port() == port) != c.kept {
				s.t.Errorf("%s leaves from %s", c.what, seen)
			}
			if source := s.expectDatagram("to "+c.what, c.to, seen, c.from, s.newToken()); source.Addr() != c.address {
				s.t.Errorf("the response to %s is from %s", c.what, source)
			}
		}
	}
}
