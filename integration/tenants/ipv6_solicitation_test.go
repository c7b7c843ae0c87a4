package tenants

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/lab"
)

// Many releases of Open vSwitch leave the packet's buffer if they set a link-layer address in a message with a
// wrong option length. That need not crash the switch, so the test asks which actions it takes.
func solicitationWithLongOption(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	a := s.addVM("a", red.first, w1, 11)
	s.settle()
	gateway := red.first.address(1)
	linkAddress, tooLong := slices.Concat([]byte{1, 1}, a.mac[:]), []byte{253, 255, 0, 0, 0, 0, 0, 0}
	for name, c := range map[string]struct {
		options []byte
		rewrite bool
	}{
		"a link-layer address":                   {linkAddress, true},
		"no option":                              {nil, false},
		"a long option":                          {tooLong, false},
		"a long option and a link-layer address": {slices.Concat(tooLong, linkAddress), false},
	} {
		ethernet, ip := headers6(endpoint{a.mac, a.ip}, endpoint{red.mac, gateway}, layers.IPProtocolICMPv6)
		icmp := &layers.ICMPv6{TypeCode: layers.CreateICMPv6TypeCode(layers.ICMPv6TypeNeighborSolicitation, 0)}
		s.must(icmp.SetNetworkLayerForChecksum(ip))
		frame := gopacket.NewSerializeBuffer()
		s.must(gopacket.SerializeLayers(frame, gopacket.SerializeOptions{ComputeChecksums: true, FixLengths: true},
			ethernet, ip, icmp, gopacket.Payload(slices.Concat(make([]byte, 4), gateway.AsSlice(), c.options))))
		trace, err := s.Node(w1).Appctl(s.ctx, "ofproto/trace", lab.BrInt, "in_port="+a.Tap, hex.EncodeToString(frame.Bytes()))
		s.must(err)
		_, actions, _ := strings.Cut(trace, "Datapath actions:")
		if !strings.Contains(actions, "type=136") || strings.Contains(actions, "set(nd(") != c.rewrite {
			s.t.Errorf("%s: want an advertisement, with a new link-layer address: %t\n%s", name, c.rewrite, trace)
		}
	}
}
