package tenants

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

func TestTunnelsUseTheConfiguredUDPPorts(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t, "--datapath-type=", "--vxlan-port=14789", "--geneve-port=16081")
	for l, port := range map[layout]layers.UDPPort{vxlanOnBrInt: 14789, geneveBrInt: 16081} {
		n := s.addNetwork("red", l, firstSubnet)
		a, b := s.addVM("a", n, w1, 11), s.addVM("b", n, w2, 12)
		s.settle()
		wire := s.watchUplink(w1, lab.SegmentTunnels)
		s.expectReach(a, b)
		token := s.newToken()
		s.eventually("the packet on the wire", func() error {
			s.must(a.udpTo(b.endpoint())(token))
			s.sendMarkers()
			if !slices.ContainsFunc(wire.received(token), func(f probe.Frame) bool {
				udp, ok := f.Packet().Layer(layers.LayerTypeUDP).(*layers.UDP)
				return ok && udp.DstPort == port
			}) {
				return fmt.Errorf("no %s packet goes to UDP port %d", l.kind, port)
			}
			return nil
		})
	}
}

// Without port security br-int would be a learning bridge, which knows networks only by tags.
func TestCNIPluginWithoutPortSecurity(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	pluginPort(newSite(t, "--guard=false"), vlan)
}
