package tenants

import (
	"net/http"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

func TestOnlyTheOwnerSeesARecoveryProbe(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Gateways: 2, Workers: 2})
	run := func(family string) {
		for i, l := range drawn(s, []layoutPair{{vxlanOnBrInt, vxlan}, {vlan, vlan}}) {
			s.run(family+", "+l.String(), i == 0, func(s *site) { recoveryProbes(s, l) })
		}
	}
	run("IPv4")
	s.overIPv6()
	run("IPv6")
}

// moveRouter moves a router to the other of two gateways.
func (s *site) moveRouter(r *testsite.Router) {
	s.T.Helper()
	from, to := gw1, lab.GatewayName(2)
	if s.gatewayOf(r) == to {
		from, to = to, from
	}
	s.drain(from)
	s.expectGateway(r, to)
	s.Send(http.MethodPost, "/kvnet/v1/gateways/"+from+"/undrain", nil)
	s.Settle()
}

// recoveryProbes has idle connections whose servers send first after their router has moved. The groups of all VMs admit everything.
func recoveryProbes(s *site, l layoutPair) {
	const sharedPort = 40000
	red := s.addMixedTenant("red", l)
	owner, twin, member := s.AddVM("owner", red.First, w1, 11), s.AddVM("twin", red.First, w2, 12), s.AddVM("member", red.First, w2, 13)
	others := hosts{s.AddVM("near", red.First, w1, 14), s.AddVM("far", red.First, w2, 15), s.AddVM("routed", red.Second, w2, 21)}
	s.addPolicy("Allow", 10, others[:1], allTraffic...)
	vip := s.balancerOf(red.First, member)
	s.Settle()

	type idle struct {
		name   string
		client *probe.Connection
		server *host
	}
	connections := []idle{{"to a VIP in the client's network", s.openFrom(owner, 0, vip), member}}
	if !s.IPv6 {
		floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", vip)
		s.Settle()
		connections = append(connections,
			idle{"to a load balancer's floating IP", s.openFrom(owner, 0, floatingVIP), member},
			idle{"through SNAT", s.openFrom(owner, sharedPort, internetIP), s.Upstream},
			idle{"from a remapped port", s.openFrom(twin, sharedPort, internetIP), s.Upstream})
		s.Settle() // the leader stores the remapped port
	}
	s.moveRouter(red.Router)

	before := len(twin.Capture.Matching(isTCP))
	const text = "still there"
	member.Service.Say(text)
	s.Upstream.Service.Say(text)
	for _, c := range connections {
		if err := c.client.Hear(text, timeout); err != nil {
			s.T.Errorf("the connection %s: %v", c.name, err)
		}
	}
	s.SendMarkers()
	for _, vm := range others {
		if frames := vm.Capture.Matching(isTCP); len(frames) > 0 {
			s.T.Errorf("%s has no connection, and got %v", vm.Name, frames)
		}
	}
	// The twin's connection has the ports of the owner's, so only the numbers tell their probes apart.
	segments := twin.Capture.Matching(isTCP)
	for _, f := range segments[before:] {
		if before == 0 || tcpOf(f).Ack != tcpOf(segments[before-1]).Ack {
			s.T.Errorf("%s got a segment of another connection: %v", twin.Name, f)
		}
	}
}

func isTCP(p gopacket.Packet) bool { return p.Layer(layers.LayerTypeTCP) != nil }

func tcpOf(f probe.Frame) *layers.TCP { return f.Packet().Layer(layers.LayerTypeTCP).(*layers.TCP) }
