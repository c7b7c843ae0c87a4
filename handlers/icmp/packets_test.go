package icmp

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// The tests build and read packets with gopacket, which shares no code with the package.

const (
	vm, otherVM, gateway = "10.10.0.11", "10.20.0.21", "10.10.0.1"
	floating, remote     = "172.16.0.150", "203.0.113.9"
)

var addr = netip.MustParseAddr

// spec is an IPv4 packet to build.
type spec struct {
	src, dst  string
	transport gopacket.SerializableLayer // nil: the payload is a piece of a UDP datagram
	payload   []byte
	flags     layers.IPv4Flag
	offset    int
	id        uint16
	options   []layers.IPv4Option
}

func (s spec) build() header.IPv4 {
	ip := &layers.IPv4{
		Version: 4, TTL: 9, Protocol: layers.IPProtocolUDP, SrcIP: addr(s.src).AsSlice(), DstIP: addr(s.dst).AsSlice(),
		Flags: s.flags, FragOffset: uint16(s.offset / 8), Id: s.id, Options: s.options,
	}
	stack := []gopacket.SerializableLayer{ip}
	var err error
	switch l := s.transport.(type) {
	case *layers.TCP:
		ip.Protocol, err = layers.IPProtocolTCP, l.SetNetworkLayerForChecksum(ip)
	case *layers.UDP:
		err = l.SetNetworkLayerForChecksum(ip)
	case *layers.ICMPv4:
		ip.Protocol = layers.IPProtocolICMPv4
	}
	if s.transport != nil {
		stack = append(stack, s.transport)
	}
	buffer := gopacket.NewSerializeBuffer()
	if err == nil {
		err = gopacket.SerializeLayers(buffer, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}, append(stack, gopacket.Payload(s.payload))...)
	}
	if err != nil {
		panic(err)
	}
	return buffer.Bytes()
}

func data(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(i % 251)
	}
	return b
}

func udp() *layers.UDP { return &layers.UDP{SrcPort: 40000, DstPort: 40001} }

func message(kind, code uint8) *layers.ICMPv4 {
	return &layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(kind, code)}
}

// datagram is a UDP packet of length bytes in all.
func datagram(src, dst string, length int, flags layers.IPv4Flag) header.IPv4 {
	return spec{src: src, dst: dst, transport: udp(), payload: data(length - 28), flags: flags, id: 7}.build()
}

func unreachable(src, dst string, quoted []byte) header.IPv4 {
	return spec{src: src, dst: dst, transport: message(3, 3), payload: quoted}.build()
}

// decode reads a header and checks its length and checksum.
func decode(t *testing.T, packet []byte) *layers.IPv4 {
	t.Helper()
	ip := &layers.IPv4{}
	if err := ip.DecodeFromBytes(packet, gopacket.NilDecodeFeedback); err != nil {
		t.Fatalf("%x: %v", packet, err)
	}
	if err, sum := ip.VerifyChecksum(); err != nil || !sum.Valid || int(ip.Length) > len(packet) {
		t.Fatalf("%x: length %d, checksum %+v, %v", packet, ip.Length, sum, err)
	}
	return ip
}

// wantError checks an ICMP error with its checksums.
func wantError(t *testing.T, packet []byte, src, dst string, kind, code uint8, mtu uint16, quoted []byte) {
	t.Helper()
	ip, m := decode(t, packet), &layers.ICMPv4{}
	if err := m.DecodeFromBytes(ip.Payload, gopacket.NilDecodeFeedback); err != nil || ip.Protocol != layers.IPProtocolICMPv4 {
		t.Fatalf("%x is no ICMP: %v", packet, err)
	}
	if err, sum := m.VerifyChecksum(); err != nil || !sum.Valid {
		t.Errorf("ICMP checksum: %+v, %v", sum, err)
	}
	if ip.SrcIP.String() != src || ip.DstIP.String() != dst || m.TypeCode != layers.CreateICMPv4TypeCode(kind, code) || m.Id != 0 || m.Seq != mtu {
		t.Errorf("%s from %s to %s with MTU %d, want %d/%d from %s to %s with %d", m.TypeCode, ip.SrcIP, ip.DstIP, m.Seq, kind, code, src, dst, mtu)
	}
	if !bytes.Equal(m.Payload, quoted) {
		t.Errorf("it quotes\n%x, want\n%x", m.Payload, quoted)
	}
}
