package tenants

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
)

// Many releases of Open vSwitch leave the packet's buffer if they set a link-layer address in a message with a
// wrong option length. That need not crash the switch, so the test asks which actions it takes.
func solicitationWithLongOption(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	a := s.AddVM("a", red.First, w1, 11)
	s.Settle()
	gateway := red.First.Address(1)
	linkAddress, tooLong := slices.Concat([]byte{1, 1}, a.MAC[:]), []byte{253, 255, 0, 0, 0, 0, 0, 0}
	for name, c := range map[string]struct {
		options []byte
		rewrite bool
	}{
		"a link-layer address":                   {linkAddress, true},
		"no option":                              {nil, false},
		"a long option":                          {tooLong, false},
		"a long option and a link-layer address": {slices.Concat(tooLong, linkAddress), false},
	} {
		ethernet, ip := testsite.Headers6(endpoint{MAC: a.MAC, IP: a.Addr}, endpoint{MAC: red.MAC, IP: gateway}, layers.IPProtocolICMPv6)
		icmp := &layers.ICMPv6{TypeCode: layers.CreateICMPv6TypeCode(layers.ICMPv6TypeNeighborSolicitation, 0)}
		s.NoError(icmp.SetNetworkLayerForChecksum(ip))
		frame := gopacket.NewSerializeBuffer()
		s.NoError(gopacket.SerializeLayers(frame, gopacket.SerializeOptions{ComputeChecksums: true, FixLengths: true},
			ethernet, ip, icmp, gopacket.Payload(slices.Concat(make([]byte, 4), gateway.AsSlice(), c.options))))
		trace, err := s.Node(w1).Appctl(s.Ctx, "ofproto/trace", lab.BrInt, "in_port="+a.Tap, hex.EncodeToString(frame.Bytes()))
		s.NoError(err)
		_, actions, _ := strings.Cut(trace, "Datapath actions:")
		if !strings.Contains(actions, "type=136") || strings.Contains(actions, "set(nd(") != c.rewrite {
			s.T.Errorf("%s: want an advertisement, with a new link-layer address: %t\n%s", name, c.rewrite, trace)
		}
	}
}
