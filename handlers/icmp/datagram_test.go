package icmp

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"pgregory.net/rapid"
)

func TestDatagramInTakesOnlyWholeIPv4Packets(t *testing.T) {
	t.Parallel()
	ip, macs, ipv4, tag := []byte(datagram(vm, remote, 30, 0)), make([]byte, 12), []byte{8, 0}, []byte{0x81, 0, 0, 101}
	for name, c := range map[string]struct {
		frame []byte
		ok    bool
	}{
		"untagged":           {slices.Concat(macs, ipv4, ip), true},
		"tagged and padded":  {slices.Concat(macs, tag, ipv4, ip, make([]byte, 12)), true},
		"two tags":           {slices.Concat(macs, tag, tag, ipv4, ip), false},
		"ARP":                {slices.Concat(macs, []byte{8, 6}, ip), false},
		"truncated":          {slices.Concat(macs, ipv4, ip[:29]), false},
		"too short a header": {slices.Concat(macs, ipv4, []byte{0x44}, ip[1:]), false},
		"only a tag":         {slices.Concat(macs, tag), false},
	} {
		if got, ok := datagramIn(c.frame); ok != c.ok || ok && !bytes.Equal(got, ip) {
			t.Errorf("%s: %x, %t", name, got, ok)
		}
	}
}

func TestAnErrorQuotesWhatFitsInto576Bytes(t *testing.T) {
	t.Parallel()
	for _, length := range []int{28, 29, 548, 549, 1500} {
		about := datagram(vm, remote, length, 0)
		quoted := about[:min(length, 548)]
		wantError(t, timeExceeded(about, addr(gateway)), gateway, vm, 11, 0, 0, quoted)
		wantError(t, fragmentationNeeded(about, addr(gateway), 1400), gateway, vm, 3, 4, 1400, quoted)
	}
}

func TestWhichPacketsCauseAnError(t *testing.T) {
	t.Parallel()
	icmp := func(kind uint8) spec { return spec{src: vm, dst: remote, transport: message(kind, 0)} }
	for name, c := range map[string]struct {
		about spec
		want  bool
	}{
		"an echo request":   {icmp(8), true},
		"an echo reply":     {icmp(0), true},
		"a first fragment":  {spec{src: vm, dst: remote, payload: data(16), flags: layers.IPv4MoreFragments}, true},
		"a later fragment":  {spec{src: vm, dst: remote, payload: data(16), offset: 16}, false},
		"unreachable":       {icmp(3), false},
		"source quench":     {icmp(4), false},
		"redirect":          {icmp(5), false},
		"time exceeded":     {icmp(11), false},
		"parameter problem": {icmp(12), false},
		"to multicast":      {spec{src: vm, dst: "224.0.0.18"}, false},
		"to broadcast":      {spec{src: vm, dst: "255.255.255.255"}, false},
		"from nobody":       {spec{src: "0.0.0.0", dst: remote}, false},
		"from loopback":     {spec{src: "127.0.0.1", dst: remote}, false},
		"from multicast":    {spec{src: "224.0.0.1", dst: remote}, false},
	} {
		if got := timeExceeded(c.about.build(), addr(gateway)) != nil; got != c.want {
			t.Errorf("%s: error sent: %t", name, got)
		}
	}
	if timeExceeded(datagram(vm, remote, 40, 0), netip.Addr{}) != nil {
		t.Error("a router without an address sends an error")
	}
}

// A translated error equals one that gopacket builds with the other address, so all three checksums are right.
func TestATranslatedErrorIsThatAboutTheUntranslatedPacket(t *testing.T) {
	t.Parallel()
	for name, quoted := range map[string]spec{
		"TCP":              {transport: &layers.TCP{SrcPort: 40000, DstPort: 443, ACK: true}, payload: data(101)},
		"UDP":              {transport: udp(), payload: data(33)},
		"ping":             {transport: message(8, 0), payload: data(56)},
		"with options":     {transport: udp(), options: []layers.IPv4Option{{OptionType: 148, OptionLength: 4, OptionData: []byte{0, 0}}}},
		"a later fragment": {payload: data(40), offset: 1480},
		"UDP, no checksum": {payload: []byte{1, 2, 3, 4, 0, 8, 0, 0}},
	} {
		for _, keep := range []int{20, 24, 28, 48, 1000} {
			about := func(src, dst string) []byte {
				quoted.src, quoted.dst = src, dst
				ip := quoted.build()
				return ip[:min(len(ip), max(keep, int(ip.HeaderLength())))]
			}
			if got, want := translateInbound(unreachable(remote, floating, about(floating, remote)), addr(vm)), unreachable(remote, vm, about(vm, remote)); !bytes.Equal(got, want) {
				t.Errorf("%s, %d bytes, inbound:\n%x, want\n%x", name, keep, got, want)
			}
			if got, want := translateOutbound(unreachable(vm, remote, about(remote, vm)), addr(floating)), unreachable(floating, remote, about(remote, floating)); !bytes.Equal(got, want) {
				t.Errorf("%s, %d bytes, outbound:\n%x, want\n%x", name, keep, got, want)
			}
		}
	}
}

func TestADoubtfulErrorIsNotTranslated(t *testing.T) {
	t.Parallel()
	own := []byte(datagram(floating, remote, 40, 0))
	damaged := unreachable(remote, floating, own)
	damaged[len(damaged)-1]++
	for name, ip := range map[string]header.IPv4{
		"about another's packet":   unreachable(remote, floating, datagram("172.16.0.151", remote, 40, 0)),
		"about the way back":       unreachable(remote, floating, datagram(remote, floating, 40, 0)),
		"a wrong checksum":         damaged,
		"half a quoted header":     unreachable(remote, floating, own[:19]),
		"too short a header":       unreachable(remote, floating, slices.Concat([]byte{0x44}, own[1:])),
		"a header beyond the end":  unreachable(remote, floating, slices.Concat([]byte{0x4f}, own[1:])),
		"a fragment of an error":   spec{src: remote, dst: floating, transport: message(3, 3), payload: own, flags: layers.IPv4MoreFragments}.build(),
		"a ping with such payload": spec{src: remote, dst: floating, transport: message(8, 0), payload: own}.build(),
	} {
		if got := translateInbound(ip, addr(vm)); got != nil {
			t.Errorf("%s: %x", name, got)
		}
	}
}

func TestFragmentsFitAndAddUpToThePacket(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := spec{
			src: vm, dst: remote, id: 7, payload: data(rapid.IntRange(1, 9000).Draw(t, "length")), offset: 8 * rapid.IntRange(0, 200).Draw(t, "offset"),
			flags:   rapid.SampledFrom([]layers.IPv4Flag{0, layers.IPv4MoreFragments}).Draw(t, "flags"),
			options: slices.Repeat([]layers.IPv4Option{{OptionType: 1, OptionLength: 1}}, 4*rapid.IntRange(0, 10).Draw(t, "options")),
		}
		mtu := rapid.Uint16Range(68, 1500).Draw(t, "mtu")
		pieces := fragment(s.build(), mtu)
		var joined []byte
		for i, piece := range pieces {
			var ip layers.IPv4
			if err := ip.DecodeFromBytes(piece, gopacket.NilDecodeFeedback); err != nil {
				t.Fatal(err)
			}
			want := s
			want.payload, want.offset = ip.Payload, s.offset+len(joined)
			if i > 0 {
				want.options = nil
			}
			last := i == len(pieces)-1
			if !last {
				want.flags = layers.IPv4MoreFragments
			}
			if !bytes.Equal(piece, want.build()) || len(piece) > int(mtu) || !last && (len(ip.Payload)%8 != 0 || len(piece)+8 <= int(mtu)) {
				t.Fatalf("piece %d has %d bytes: %x", i, len(piece), piece[:20])
			}
			joined = append(joined, ip.Payload...)
		}
		if !bytes.Equal(joined, s.payload) {
			t.Fatalf("the pieces carry %d bytes of %d", len(joined), len(s.payload))
		}
	})
}

func TestWhatCannotBeFragmentedIsDropped(t *testing.T) {
	t.Parallel()
	if got := fragment(datagram(vm, remote, 100, 0), 27); got != nil {
		t.Errorf("%d pieces for an MTU without room for data", len(got))
	}
	if got := fragment(spec{src: vm, dst: remote, payload: data(2000), offset: 65000}.build(), 1400); got != nil {
		t.Errorf("%d pieces of a datagram beyond 65,535 bytes", len(got))
	}
}
