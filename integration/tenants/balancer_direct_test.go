package tenants

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

func TestOneSourcePortReachesAMemberAndItsVIP(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath)
	t.Parallel()
	s := newRouterSite(t)
	run := func(family string) {
		mixed := layoutPair{vxlanOnBrInt, vxlan}
		s.run(family+", routed", true, func(s *site) { oneSourcePort(s, s.newBalancer("red", mixed)) })
		s.run(family+", peered", true, func(s *site) { oneSourcePort(s, s.newPeeredBalancer("hub", mixed).balancer) })
		s.run(family+", preserved", true, func(s *site) { oneSourcePort(s, s.newBalancer("red", layoutPair{first: vxlanOnBrInt})) })
		s.run(family+", preserved on a bridge", true, func(s *site) { oneSourcePort(s, s.newBalancer("red", layoutPair{first: vxlan})) })
	}
	run("IPv4")
	s.overIPv6()
	run("IPv6")
}

// oneSourcePort connects from one port to the VIP and to the member, in either order, from the member's worker and from another.
func oneSourcePort(s *site, b *balancer) {
	clients := hosts{s.AddVM("near", b.clients, w1, 11), s.AddVM("far", b.clients, w2, 12)}
	member := s.addMember(b, w1, 21)
	s.setMembers(b, member)
	for _, client := range clients {
		for _, order := range [][2]netip.Addr{{b.vip, member.Addr}, {member.Addr, b.vip}} {
			port := s.newSourcePort()
			what := fmt.Sprintf("from %s to %s, and then to %s", client.Name, order[0], order[1])
			older, later := s.openFrom(client, port, order[0]), s.openFrom(client, port, order[1])
			if err := errors.Join(older.Echo("ping", timeout), later.Echo("ping", timeout), later.Reset(), older.Echo("ping", timeout)); err != nil {
				s.T.Fatalf("%s: %v", what, err)
			}
			s.NoError(waitUntilClosed(s.Within(timeout), later, member.Service))

			before := len(member.Capture.Matching(isToUDPPort))
			for _, address := range order {
				s.NoError(probe.AskUDP(s.Within(timeout), client.NS, port, netip.AddrPortFrom(address, testsite.UDPPort)))
			}
			s.SendMarkers()
			sources := map[layers.UDPPort]bool{}
			for _, f := range member.Capture.Matching(isToUDPPort)[before:] {
				sources[f.Packet().Layer(layers.LayerTypeUDP).(*layers.UDP).SrcPort] = true
			}
			if len(sources) != 2 {
				s.T.Errorf("UDP %s: the member sees the ports %v, want two", what, sources)
			}
		}
	}
}

func isToUDPPort(p gopacket.Packet) bool {
	udp, ok := p.Layer(layers.LayerTypeUDP).(*layers.UDP)
	return ok && udp.DstPort == testsite.UDPPort
}

func TestAMembersConnectionsAfterAGatewayChange(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Gateways: 2, Workers: 2})
	run := func(family string) {
		for i, l := range drawn(s, []layoutPair{{vlan, vlan}, {vxlan, geneveBrInt}, {vlan, vxlanOnBrInt}}) {
			s.run(family+", "+l.String(), i == 0, func(s *site) {
				s.run("direct ones survive", true, func(s *site) { directConnectionsRecover(s, s.newBalancer("red", l)) })
				s.run("a FIN may come first", true, func(s *site) { clientsCloseAfterMove(s, s.newBalancer("red", l)) })
				s.run("a member's FIN may come first", true, func(s *site) {
					s.run("alone", true, func(s *site) { memberClosesAfterMove(s, s.newBalancer("red", l), "", false) })
					s.run("with data", false, func(s *site) { memberClosesAfterMove(s, s.newBalancer("red", l), "goodbye", false) })
					s.run("from a public member", false, func(s *site) { memberClosesAfterMove(s, s.newBalancer("red", l), "", true) })
				})
				s.run("their ports can be used again", !s.IPv6, func(s *site) { portsReusedAfterMove(s, s.newBalancer("red", l)) })
				s.run("those of a stopped member are reset", !s.IPv6, func(s *site) { memberStopsAfterMove(s, s.newBalancer("red", l)) })
			})
		}
	}
	run("IPv4")
	s.overIPv6()
	run("IPv6")
}

// holdOnEachPath connects to the load balancer from each side, and returns the connections by name.
func (s *site) holdOnEachPath(b *balancer, client *host) map[string]*probe.Connection {
	s.T.Helper()
	public := b.vip
	if s.IPv6 {
		s.RouteExternal6(b.Tenant)
	} else {
		public, _ = s.AddFloatingIP("fip", b.Router, "", b.vip)
	}
	insider := s.AddVM("insider", b.members, w1, 12)
	s.Settle()
	return map[string]*probe.Connection{
		"from another network to the VIP":      s.openFrom(client, 0, b.vip),
		"from the members' network to the VIP": s.openFrom(insider, 0, b.vip),
		"from outside to the load balancer":    s.openFrom(s.Upstream, 0, public),
	}
}

// waitUntilAcknowledged waits for the delayed ACKs of a server's clients. After a move, they would recover the connections.
func (s *site) waitUntilAcknowledged(server *host) {
	s.T.Helper()
	s.Eventually("all that "+server.Name+" has sent is acknowledged", func() error {
		if sockets := s.Output(server, "ss", "--tcp", "--info"); strings.Contains(sockets, "unacked:") {
			return errors.New(sockets)
		}
		return nil
	})
}

// directConnectionsRecover has balanced connections too, which the probes for direct ones must not reset.
func directConnectionsRecover(s *site, b *balancer) {
	client, member := s.AddVM("client", b.clients, w1, 11), s.addMember(b, w2, 21)
	s.setMembers(b, member)
	public := s.publicAddress(b.Tenant, member)
	held := s.holdOnEachPath(b, client)
	held["from another network to the member"] = s.openFrom(client, 0, member.Addr)
	held["from outside to the member"] = s.openFrom(s.Upstream, 0, public)

	const text = "still there"
	s.waitUntilAcknowledged(member)
	s.moveRouter(b.Router)
	member.Service.Say(text)
	for name, c := range held {
		if err := errors.Join(c.Hear(text, timeout), c.Echo("ping", timeout)); err != nil {
			s.T.Fatalf("the connection %s: %v", name, err)
		}
	}
}

func clientsCloseAfterMove(s *site, b *balancer) {
	client, member := s.AddVM("client", b.clients, w1, 11), s.addMember(b, w2, 21)
	s.setMembers(b, member)
	held := s.holdOnEachPath(b, client)
	s.waitUntilAcknowledged(member)
	s.moveRouter(b.Router)
	for name, c := range held {
		if err := c.Shutdown(s.Within(timeout)); err != nil {
			s.T.Errorf("the connection %s: %v", name, err)
		}
	}
}

// memberClosesAfterMove sends a text, if any, and a FIN at once, as a server does that ends a long poll or an idle connection.
// The clients stay silent. With isPublic, hosts outside also reach the member itself.
func memberClosesAfterMove(s *site, b *balancer, text string, isPublic bool) {
	client, member := s.AddVM("client", b.clients, w1, 11), s.addMember(b, w2, 21)
	s.setMembers(b, member)
	var public netip.Addr
	if isPublic {
		public = s.publicAddress(b.Tenant, member)
	}
	held := s.holdOnEachPath(b, client)
	held["from another network to the member"] = s.openFrom(client, 0, member.Addr)
	if isPublic {
		held["from outside to the member"] = s.openFrom(s.Upstream, 0, public)
	}
	s.waitUntilAcknowledged(member)
	s.moveRouter(b.Router)
	member.Service.Say(text)
	s.NoError(member.Service.Close())
	for name, c := range held {
		if err := c.Hear(text, timeout); err != nil {
			s.T.Errorf("the connection %s: %v", name, err)
		} else if err := c.Hear("nothing more", timeout); !errors.Is(err, io.EOF) {
			s.T.Errorf("the connection %s does not end with a FIN: %v", name, err)
		}
	}
}

// moveWithIdleConnections connects to one member on each path, adds a second member, and moves the router.
func (s *site) moveWithIdleConnections(b *balancer) (*host, map[string]*probe.Connection) {
	s.T.Helper()
	client, member := s.AddVM("client", b.clients, w1, 11), s.addMember(b, w2, 21)
	s.setMembers(b, member)
	held := s.holdOnEachPath(b, client)
	s.setMembers(b, member, s.addMember(b, w1, 22))
	s.waitUntilAcknowledged(member)
	s.moveRouter(b.Router)
	return member, held
}

// memberStopsAfterMove has idle connections, of which the new gateway has seen no packet. Another member keeps running.
func memberStopsAfterMove(s *site, b *balancer) {
	member, held := s.moveWithIdleConnections(b)
	s.UpdatePort(member, object{"deviceId": s.integrationBridgeOf(w2)}) // or it could still run elsewhere in a VLAN
	s.Unplug(member)
	s.Settle()
	var clients sync.WaitGroup
	for name, c := range held {
		clients.Go(func() { s.expectReset("the connection "+name, c) })
	}
	clients.Wait()
}

// portsReusedAfterMove has connections that the new gateway has recovered from the member's side. When that member stops,
// its clients get a reset, and connect again from the same ports, long before the entries expire.
func portsReusedAfterMove(s *site, b *balancer) {
	testenv.Need(s.T, testenv.KernelDatapath) // the userspace conntrack of Open vSwitch 3.1 loses half of such a NAT entry
	member, held := s.moveWithIdleConnections(b)
	const text = "still there"
	member.Service.Say(text)
	for _, c := range held {
		s.NoError(c.Hear(text, timeout))
	}
	s.UpdatePort(member, object{"deviceId": s.integrationBridgeOf(w2)})
	s.Unplug(member)
	s.Settle()
	for name, c := range held {
		s.expectReset("the connection "+name, c)
		if err := c.Reopen(s.Within(ovs.Patience(5 * time.Second))); err != nil {
			s.T.Errorf("the connection %s: %v", name, err)
		}
	}
}
