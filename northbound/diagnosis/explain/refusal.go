package explain

import (
	"encoding/binary"
	"fmt"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/southbound/flow"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

// errorTaps returns the taps for an ICMP "destination unreachable" that enters the first bridge in place of a TCP or UDP reply.
func (f *fabric) errorTaps(reply leg) (taps []flow.Rule) {
	s := reply.path.Steps[0]
	p := &s.Packet
	if p.IsICMP() {
		return nil
	}
	p.SrcPort, p.DstPort, p.TCPFlags = 0, 0, 0
	p.Protocol, p.ICMPType = flow.ProtoICMP, layers.ICMPv4TypeDestinationUnreachable
	if p.Dst.Is6() {
		p.Protocol, p.ICMPType = flow.ProtoICMPv6, layers.ICMPv6TypeDestinationUnreachable
	}
	ports := []trace.Port{s.In}
	if reply.sender.port != nil {
		ports = append(ports, f.plugOf(reply.sender.port).others...)
	}
	for _, in := range ports {
		s.In, s.Rule = in, s.Bridge.First(in, s.Packet)
		taps = append(taps, tapOf(s))
	}
	return taps
}

// refusal says that the request has arrived, and that its receiver has sent an ICMP error. It returns "" otherwise.
func (w watch) refusal(seen tap.Seen) string {
	missed := w.missed(seen)
	if missed < 0 {
		return ""
	}
	for _, i := range w.posts[missed].errorTaps {
		reply := w.exchange[1]
		for _, frame := range seen[i] {
			switch about, closedPort := unreachable(frame, reply.packet.Answer()); {
			case about && closedPort && reply.packet.Protocol == flow.ProtoUDP:
				return fmt.Sprintf(`The real reply is an ICMP "port unreachable": nothing listens at %s (%s), or its firewall rejects the packet.`, reply.packet.Source(), reply.sender)
			case about:
				return fmt.Sprintf(`The real reply is an ICMP "destination unreachable": %s (%s) rejects the packet. Check its firewall.`, reply.packet.Source(), reply.sender)
			}
		}
	}
	return ""
}

// unreachable reports whether an ICMP "destination unreachable" quotes the protocol and ports of a request, and whether
// its code is "port unreachable".
func unreachable(frame []byte, request trace.Packet) (about, closedPort bool) {
	const unusedBytes = 4 // of ICMPv6, before the quoted packet
	var protocol layers.IPProtocol
	var transport []byte
	decoded := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.Lazy)
	if icmp, ok := decoded.Layer(layers.LayerTypeICMPv4).(*layers.ICMPv4); ok {
		var quoted layers.IPv4
		if quoted.DecodeFromBytes(icmp.Payload, gopacket.NilDecodeFeedback) == nil {
			protocol, transport = quoted.Protocol, quoted.Payload
		}
		closedPort = icmp.TypeCode.Code() == layers.ICMPv4CodePort
	} else if icmp, ok := decoded.Layer(layers.LayerTypeICMPv6).(*layers.ICMPv6); ok && len(icmp.Payload) > unusedBytes {
		var quoted layers.IPv6
		if quoted.DecodeFromBytes(icmp.Payload[unusedBytes:], gopacket.NilDecodeFeedback) == nil {
			protocol, transport = quoted.NextHeader, quoted.Payload
		}
		closedPort = icmp.TypeCode.Code() == layers.ICMPv6CodePortUnreachable
	}
	about = uint8(protocol) == request.Protocol && len(transport) >= 4 &&
		binary.BigEndian.Uint16(transport) == request.SrcPort && binary.BigEndian.Uint16(transport[2:]) == request.DstPort
	return about, closedPort
}
