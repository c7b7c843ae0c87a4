package capture

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/gopacket/gopacket/layers"
	"golang.org/x/net/bpf"

	"kvnet/model"
)

func frameOf(etherType layers.EthernetType, parts ...[]byte) []byte {
	return append(binary.BigEndian.AppendUint16(make([]byte, etherTypeAt), uint16(etherType)), slices.Concat(parts...)...)
}

func ipv4Frame(protocol layers.IPProtocol, options int, fragment uint16, payload []byte) []byte {
	header := make([]byte, 20+options)
	header[0] = 0x40 | byte(len(header)/4)
	binary.BigEndian.PutUint16(header[6:], fragment)
	header[9] = byte(protocol)
	return frameOf(layers.EthernetTypeIPv4, header, payload)
}

func ipv6Frame(next layers.IPProtocol, payload ...[]byte) []byte {
	header := make([]byte, ipv6Length)
	header[6] = byte(next)
	return frameOf(layers.EthernetTypeIPv6, header, slices.Concat(payload...))
}

func extension(next layers.IPProtocol, fragment uint16) []byte {
	return []byte{byte(next), 0, byte(fragment >> 8), byte(fragment), 0, 0, 0, 0}
}

func portsOf(source, destination uint16) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, source), destination)
}

func TestEachFilterKeepsOnlyItsFrames(t *testing.T) {
	t.Parallel()
	const (
		tcp, udp, icmp = layers.IPProtocolTCP, layers.IPProtocolUDP, layers.IPProtocolICMPv4
		icmp6          = layers.IPProtocolICMPv6
		fragment       = layers.IPProtocolIPv6Fragment
		port, snaplen  = 53, 96
		none           = "none"
	)
	to := portsOf(40000, port)
	from := portsOf(port, 40000)
	for _, c := range []struct {
		name, keptBy string
		frame        []byte
	}{
		{"TCP to the port", model.ProtocolTCP, ipv4Frame(tcp, 0, 0, to)},
		{"UDP from the port", model.ProtocolUDP, ipv4Frame(udp, 0, 0, from)},
		{"another port", none, ipv4Frame(udp, 0, 0, portsOf(54, 55))},
		{"IPv4 options", model.ProtocolUDP, ipv4Frame(udp, 8, 0, to)},
		{"a first fragment", model.ProtocolUDP, ipv4Frame(udp, 0, 0x2000, to)},
		{"a later fragment whose data look like the port", none, ipv4Frame(udp, 0, 1, to)},
		{"ICMP that looks like the port", model.ProtocolICMP, ipv4Frame(icmp, 0, 0, to)},
		{"a later fragment of ICMP", model.ProtocolICMP, ipv4Frame(icmp, 0, 1, to)},
		{"TCP over IPv6", model.ProtocolTCP, ipv6Frame(tcp, from)},
		{"UDP over IPv6", model.ProtocolUDP, ipv6Frame(udp, to)},
		{"another port over IPv6", none, ipv6Frame(tcp, portsOf(54, 55))},
		{"a first IPv6 fragment", model.ProtocolUDP, ipv6Frame(fragment, extension(udp, 1), to)},
		{"a later IPv6 fragment", none, ipv6Frame(fragment, extension(udp, 8), to)},
		{"ICMPv6", model.ProtocolICMP, ipv6Frame(icmp6, to)},
		{"a fragment of ICMPv6", model.ProtocolICMP, ipv6Frame(fragment, extension(icmp6, 8), to)},
		{"MLD", model.ProtocolICMP, ipv6Frame(layers.IPProtocolIPv6HopByHop, extension(icmp6, 0), to)},
		{"ARP", none, frameOf(layers.EthernetTypeARP, make([]byte, 28))},
		{"a truncated packet", none, ipv4Frame(tcp, 0, 0, nil)},
	} {
		for _, protocol := range []string{"", model.ProtocolTCP, model.ProtocolUDP, model.ProtocolICMP} {
			program, err := newFilter(protocol, port, snaplen)
			if err != nil {
				t.Fatal(err)
			}
			machine, err := bpf.NewVM(program)
			if err != nil {
				t.Fatal(err)
			}
			want := 0
			if protocol == "" || protocol == c.keptBy {
				want = snaplen
			}
			for _, tags := range [][]byte{nil, {0x81, 0, 0, 5}, {0x88, 0xa8, 0, 5, 0x81, 0, 0, 6}} {
				frame := slices.Concat(c.frame[:etherTypeAt], tags, c.frame[etherTypeAt:])
				if kept, err := machine.Run(frame); kept != want || err != nil {
					t.Errorf("%s, with the tags %x: the filter %q keeps %d bytes, want %d (error: %v)", c.name, tags, protocol, kept, want, err)
				}
			}
		}
	}
	if _, err := newFilter("SCTP", port, snaplen); err == nil {
		t.Error("an unknown protocol has a filter")
	}
}
