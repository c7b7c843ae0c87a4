package tenants

import (
	"errors"
	"maps"
	"net/netip"
	"testing"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// TestConnectionsToSharedPortsSurviveAGatewayChange has several frontends that lead to one port of a member.
func TestConnectionsToSharedPortsSurviveAGatewayChange(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Gateways: 2, Workers: 2})
	for _, family := range []string{"IPv4", "IPv6"} {
		if family == "IPv6" {
			s.overIPv6()
		}
		for i, l := range drawn(s, []layoutPair{{vxlan, geneveBrInt}, {vlan, vlan}}) {
			s.run(family+", "+l.String(), i == 0, func(s *site) {
				s.run("two load balancers", true, func(s *site) { twoBalancersRecover(s, s.newBalancer("red", l)) })
				s.run("two ports", !s.IPv6, func(s *site) { twoPortsRecover(s, s.newBalancer("red", l)) })
				s.run("one frontend", false, func(s *site) { s.expectRecovery(s.newBalancer("red", l), []uint16{testsite.TCPPort}, 1) })
				if !s.IPv6 {
					s.run("two floating IPs", true, func(s *site) { s.expectRecovery(s.newBalancer("red", l), []uint16{testsite.TCPPort}, 2) })
				}
			})
		}
	}
}

// withVIP returns another load balancer like b.
func (s *site) withVIP(b *balancer, last int) *balancer {
	other := *b
	other.vip, other.body, other.written = b.members.Address(last), maps.Clone(b.body), false
	other.body["name"] = s.NewName("lb")
	maps.Copy(other.body, b.members.VIPFields(last))
	return &other
}

func twoBalancersRecover(s *site, b *balancer) {
	s.expectRecovery(b, []uint16{testsite.TCPPort}, 1, s.withVIP(b, 201))
}

func twoPortsRecover(s *site, b *balancer) {
	rules, _ := b.body["rules"].([]object)
	b.body["rules"] = append(rules, object{"protocol": "TCP", "portRangeMin": otherTCPPort, "portRangeMax": otherTCPPort, "targetPort": testsite.TCPPort})
	s.expectRecovery(b, []uint16{testsite.TCPPort, otherTCPPort}, 1)
}

// expectRecovery opens a connection by each path to each frontend of some load balancers. They must survive a move after which
// the member sends first, and one after which the clients do. At last the member stops, which must still reset them.
func (s *site) expectRecovery(b *balancer, ports []uint16, floatingIPs int, others ...*balancer) {
	client, insider := s.AddVM("client", b.clients, w1, 11), s.AddVM("insider", b.members, w1, 12)
	member := s.addMember(b, w2, 21)
	if s.IPv6 {
		s.RouteExternal6(b.Tenant)
	}
	type path struct {
		client  *host
		address netip.Addr
	}
	var paths []path
	for _, b := range append(others, b) {
		paths = append(paths, path{client, b.vip}, path{insider, b.vip})
		if s.IPv6 {
			paths = append(paths, path{s.Upstream, b.vip})
		}
		for i := 0; i < floatingIPs && !s.IPv6; i++ {
			public, _ := s.AddFloatingIP("fip", b.Router, "", b.vip)
			paths = append(paths, path{s.Upstream, public}, path{client, public})
		}
		s.setMembers(b, member)
	}
	held := map[string]*probe.Connection{}
	for _, p := range paths {
		for _, port := range ports {
			to := netip.AddrPortFrom(p.address, port)
			held["from "+p.client.Name+" to "+to.String()] = s.hold(p.client, 0, to)
		}
	}
	each := func(when string, check func(*probe.Connection) error) {
		s.T.Helper()
		for name, c := range held {
			if err := check(c); err != nil {
				s.T.Fatalf("%s: the connection %s: %v", when, name, err)
			}
		}
	}

	const text = "still there"
	s.moveRouter(b.Router)
	member.Service.Say(text)
	each("the member sends first", func(c *probe.Connection) error { return errors.Join(c.Hear(text, timeout), c.Echo("ping", timeout)) })
	s.moveRouter(b.Router)
	each("the client sends first", func(c *probe.Connection) error { return c.Echo("ping", timeout) })

	// A member of a VLAN without a known worker could still run elsewhere in the physical network.
	s.UpdatePort(member, object{"deviceId": s.integrationBridgeOf(w2)})
	s.Unplug(member)
	s.Settle()
	for name, c := range held {
		s.expectReset("the connection "+name+" after its member has stopped", c)
	}
}
