package tenants

import (
	"net/netip"
	"testing"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

func TestNarrowedSourceRangesResetConnections(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Gateways: 2, Workers: 2})
	run := func(family string) {
		for i, l := range drawn(s, []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}}) {
			s.run(family+", "+l.String(), i == 0, func(s *site) { narrowedSources(s, s.newBalancer("red", l), false) })
		}
		s.run(family+", after a gateway change", true, func(s *site) { narrowedSources(s, s.newBalancer("red", layoutPair{vlan, vlan}), true) })
	}
	run("IPv4")
	s.overIPv6()
	run("IPv6")
}

// narrowedSources excludes a client on each path in turn. After a gateway change the member sends first, so that the
// conntrack entries begin at its side.
func narrowedSources(s *site, b *balancer, changesGateway bool) {
	member, public := s.addMember(b, w2, 21), b.vip
	if s.IPv6 {
		s.RouteExternal6(b.Tenant)
	} else {
		public, _ = s.AddFloatingIP("fip", b.Router, "", b.vip)
	}
	clients := s.clientsOnEachPath(b)
	s.setMembers(b, member)
	var held []*probe.Connection
	for _, client := range clients {
		held = append(held, s.hold(client, 0, b.at(testsite.TCPPort)))
	}
	clients, held = append(clients, s.Upstream), append(held, s.hold(s.Upstream, 0, netip.AddrPortFrom(public, testsite.TCPPort)))
	if changesGateway {
		const text = "still there"
		s.moveRouter(b.Router)
		member.Service.Say(text)
		for _, c := range held {
			s.NoError(c.Hear(text, timeout))
		}
	}

	for i, excluded := range clients {
		ranges := []string{testsite.HostPrefix(b.members.Address(99))}
		for _, client := range clients[i+1:] {
			ranges = append(ranges, testsite.HostPrefix(client.Addr))
		}
		s.writeBalancer(b, object{"sourceRanges": ranges})
		s.expectReset(excluded.Name+" is excluded", held[i])
		for _, c := range held[i+1:] {
			s.NoError(c.Echo("still admitted", timeout))
		}
	}
}
