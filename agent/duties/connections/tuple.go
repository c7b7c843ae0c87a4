package connections

import (
	"encoding/binary"
	"net/netip"
	"strconv"

	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/model/connlog"
)

var be = binary.BigEndian

// tuple identifies a connection. Ports are 0 if the protocol has none, or if the frame ends before them.
type tuple struct {
	protocol            layers.IPProtocol
	source, destination netip.AddrPort
}

func (t tuple) isICMP() bool {
	return t.protocol == layers.IPProtocolICMPv4 || t.protocol == layers.IPProtocolICMPv6
}

func (t tuple) hasPorts() bool {
	return t.protocol == layers.IPProtocolTCP || t.protocol == layers.IPProtocolUDP || t.protocol == layers.IPProtocolSCTP
}

var protocolNames = map[layers.IPProtocol]string{
	layers.IPProtocolTCP: "tcp", layers.IPProtocolUDP: "udp", layers.IPProtocolSCTP: "sctp",
	layers.IPProtocolICMPv4: "icmp", layers.IPProtocolICMPv6: "icmpv6",
}

func (t tuple) protocolName() string {
	if name, ok := protocolNames[t.protocol]; ok {
		return name
	}
	return strconv.Itoa(int(t.protocol))
}

// tupleOf reads an untagged frame, which may be truncated. ok is false without an IP header, and for all fragments but the
// first. Unlike packet.ParseIP it accepts first fragments, extension headers and bad options, with which a sender
// could otherwise stay out of the log.
func tupleOf(frame []byte) (t tuple, transport []byte, ok bool) {
	if len(frame) < header.EthernetMinimumSize {
		return t, nil, false
	}
	var source, destination netip.Addr
	rest := frame[header.EthernetMinimumSize:]
	switch etherType := header.Ethernet(frame).Type(); {
	case etherType == header.IPv4ProtocolNumber && len(rest) >= header.IPv4MinimumSize:
		ip := header.IPv4(rest)
		source = ip.SourceAddress()
		destination = ip.DestinationAddress()
		t.protocol = layers.IPProtocol(ip.Protocol())
		rest = after(rest, int(ip.HeaderLength()))
		ok = ip.FragmentOffset() == 0
	case etherType == header.IPv6ProtocolNumber && len(rest) >= header.IPv6MinimumSize:
		ip := header.IPv6(rest)
		source = ip.SourceAddress()
		destination = ip.DestinationAddress()
		t.protocol, rest, ok = skipExtensions(layers.IPProtocol(ip.NextHeader()), rest[header.IPv6MinimumSize:])
	}
	var ports [4]byte
	if t.hasPorts() && len(rest) >= len(ports) {
		copy(ports[:], rest)
	}
	t.source = netip.AddrPortFrom(source, be.Uint16(ports[:]))
	t.destination = netip.AddrPortFrom(destination, be.Uint16(ports[2:]))
	return t, rest, ok
}

// isRecoveryProbe reports whether a segment has the mark connlog.RecoveryProbe.
func isRecoveryProbe(tcp header.TCP) bool {
	return len(tcp) >= header.TCPMinimumSize && tcp.Flags() == header.TCPFlagAck && tcp.UrgentPointer() == connlog.RecoveryProbe
}

func isReset(tcp header.TCP) bool {
	return len(tcp) >= header.TCPMinimumSize && tcp.Flags().Contains(header.TCPFlagRst)
}

// skipExtensions passes over the extension headers that the switch passes over.
func skipExtensions(next layers.IPProtocol, b []byte) (_ layers.IPProtocol, payload []byte, firstFragment bool) {
	const shortest = 8
	for len(b) >= shortest {
		length := shortest
		switch next {
		case layers.IPProtocolIPv6HopByHop, layers.IPProtocolIPv6Routing, layers.IPProtocolIPv6Destination:
			length += 8 * int(b[1])
		case layers.IPProtocolAH:
			length += 4 * int(b[1])
		case layers.IPProtocolIPv6Fragment:
			if header.IPv6Fragment(b).FragmentOffset() != 0 {
				return next, nil, false
			}
		default:
			return next, b, true
		}
		next = layers.IPProtocol(b[0])
		b = after(b, length)
	}
	return next, b, true
}

func after(b []byte, n int) []byte { return b[min(n, len(b)):] }
