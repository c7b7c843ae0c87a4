package tenants

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

func TestTunnelsUseTheConfiguredUDPPorts(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newSite(t, "--datapath-type=", "--vxlan-port=14789", "--geneve-port=16081")
	for l, port := range map[layout]layers.UDPPort{vxlanOnBrInt: 14789, geneveBrInt: 16081} {
		n := s.AddNetwork("red", l, testsite.FirstSubnet)
		a, b := s.AddVM("a", n, w1, 11), s.AddVM("b", n, w2, 12)
		s.Settle()
		wire := s.WatchUplink(w1, lab.SegmentTunnels)
		s.ExpectReach(a, b)
		token := s.NewToken()
		s.Eventually("the packet on the wire", func() error {
			s.NoError(a.UDPTo(b.Endpoint())(token))
			s.SendMarkers()
			if !slices.ContainsFunc(wire.Received(token), func(f probe.Frame) bool {
				udp, ok := f.Packet().Layer(layers.LayerTypeUDP).(*layers.UDP)
				return ok && udp.DstPort == port
			}) {
				return fmt.Errorf("no %s packet goes to UDP port %d", l.Kind, port)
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
