package tenants

import (
	"errors"
	"testing"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

func TestConnectionsSurviveAnEditOfPreserveClientAddress(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Gateways: 2, Workers: 2})
	run := func(family string) {
		for i, l := range drawn(s, []layoutPair{{first: vxlanOnBrInt}, {vxlan, vxlan}}) {
			isShort := s.IPv6 == (i == 1)
			s.run(family+", "+l.String()+", set", isShort, func(s *site) { editPreserved(s, s.newBalancer("red", l), true) })
			s.run(family+", "+l.String()+", unset", isShort, func(s *site) { editPreserved(s, s.newBalancer("red", l), false) })
		}
	}
	run("IPv4")
	s.overIPv6()
	run("IPv6")
}

// editPreserved has connections from before and after the edit, and lets either end send first after a move of the router.
func editPreserved(s *site, b *balancer, preserved bool) {
	clients := hosts{s.AddVM("near", b.members, w1, 11), s.AddVM("far", b.members, w2, 12)}
	member := s.addMember(b, w1, 21)
	b.withTargetPorts()
	var held []*probe.Connection
	for _, setting := range []bool{!preserved, preserved} {
		b.body["preserveClientAddress"] = setting
		s.setMembers(b, member)
		for _, client := range clients {
			c := s.hold(client, 0, b.at(otherTCPPort))
			if seesClient := c.Seen.Addr() == client.Addr; seesClient != setting {
				s.T.Errorf("with preserveClientAddress %t, the member sees %s as %s", setting, client.Name, c.Seen.Addr())
			}
			held = append(held, c)
		}
	}
	s.setMembers(b, member, s.addMember(b, w2, 22))

	expectAlive := func(when string, isMemberFirst bool) {
		s.T.Helper()
		if isMemberFirst {
			member.Service.Say(when)
		}
		for _, c := range held {
			var heard error
			if isMemberFirst {
				heard = c.Hear(when, timeout)
			}
			if err := errors.Join(heard, c.Echo("ping", timeout)); err != nil {
				s.T.Fatalf("%s, the connection that the member sees from %s: %v", when, c.Seen, err)
			}
		}
		s.waitUntilAcknowledged(member)
	}
	expectAlive("after the edit", true)
	s.moveRouter(b.Router)
	expectAlive("after a move", preserved)
	s.moveRouter(b.Router)
	expectAlive("after the next move", !preserved)
}
