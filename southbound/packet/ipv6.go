package packet

import (
	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// WrapIP builds a frame around a serialized datagram of either family.
func (e Ethernet) WrapIP(datagram []byte) ([]byte, error) {
	if header.IPVersion(datagram) == header.IPv6Version {
		return e.frame(layers.EthernetTypeIPv6, gopacket.Payload(datagram))
	}
	return e.WrapIPv4(datagram)
}

// ParseIP is ParseIPv4 for both families. It does not follow IPv6's extension headers, so Protocol may name one.
func ParseIP(frame []byte) (d Datagram, ok bool) {
	link, rest, ok := parseEthernet(frame, layers.EthernetTypeIPv6)
	if !ok {
		return ParseIPv4(frame)
	}
	if len(rest) < header.IPv6MinimumSize || header.IPVersion(rest) != header.IPv6Version {
		return d, false
	}
	ip := header.IPv6(rest)
	d.IP = IP{
		Link: link, Src: ip.SourceAddress(), Dst: ip.DestinationAddress(),
		Protocol: ip.NextHeader(), TTL: ip.HopLimit(),
	}
	length := header.IPv6MinimumSize + int(ip.PayloadLength())
	d.Bytes, d.Missing = rest[:min(length, len(rest))], max(length-len(rest), 0)
	d.Payload = d.Bytes[header.IPv6MinimumSize:]
	return d, true
}

// ICMPv6 returns the ICMPv6 message, or nil if there is none.
func (d Datagram) ICMPv6() header.ICMPv6 {
	if !d.Src.Is6() || layers.IPProtocol(d.Protocol) != layers.IPProtocolICMPv6 || len(d.Payload) < header.ICMPv6MinimumSize {
		return nil
	}
	return d.Payload
}
