package icmp

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/southbound/flow"
)

// The functions of this file return nil where a router sends nothing.

// datagramIn returns the IPv4 datagram of a frame with at most one VLAN tag, without padding.
func datagramIn(frame []byte) (ip header.IPv4, ok bool) {
	const addresses, tag = 12, 4
	if len(frame) < header.EthernetMinimumSize+tag {
		return nil, false
	}
	rest := frame[addresses:]
	if binary.BigEndian.Uint16(rest) == flow.EthTypeVLAN {
		rest = rest[tag:]
	}
	if ip = rest[2:]; binary.BigEndian.Uint16(rest) != flow.EthTypeIPv4 || !ip.IsValid(len(ip)) {
		return nil, false
	}
	return ip[:ip.TotalLength()], true
}

func address(b []byte) netip.Addr { return netip.AddrFrom4([4]byte(b)) }

func setChecksum(ip header.IPv4) {
	ip.SetChecksum(0)
	ip.SetChecksum(^ip.CalculateChecksum())
}

func setICMPChecksum(message header.ICMPv4) {
	message.SetChecksum(0)
	message.SetChecksum(^checksum.Checksum(message, 0))
}

// errorIn returns the ICMP error that a datagram begins with, or nil.
func errorIn(ip header.IPv4) header.ICMPv4 {
	message := header.ICMPv4(ip.Payload())
	if ip.TransportProtocol() != header.ICMPv4ProtocolNumber || ip.FragmentOffset() != 0 || len(message) < header.ICMPv4MinimumSize {
		return nil
	}
	switch message.Type() {
	case header.ICMPv4DstUnreachable, header.ICMPv4SrcQuench, header.ICMPv4Redirect, header.ICMPv4TimeExceeded, header.ICMPv4ParamProblem:
		return message
	}
	return nil
}

func timeExceeded(about header.IPv4, from netip.Addr) header.IPv4 {
	return errorAbout(about, from, header.ICMPv4TimeExceeded, header.ICMPv4TTLExceeded, 0)
}

func fragmentationNeeded(about header.IPv4, from netip.Addr, mtu uint16) header.IPv4 {
	return errorAbout(about, from, header.ICMPv4DstUnreachable, header.ICMPv4FragmentationNeeded, mtu)
}

// errorAbout makes an ICMP error. There is none about an error, a later fragment, or a packet that is not
// between two hosts (RFC 1812, 4.3.2.7).
func errorAbout(about header.IPv4, from netip.Addr, kind header.ICMPv4Type, code header.ICMPv4Code, mtu uint16) header.IPv4 {
	const headers, longest, ttl = header.IPv4MinimumSize + header.ICMPv4MinimumSize, 576, 64
	to := address(about.SourceAddressSlice())
	if !from.Is4() || !to.IsGlobalUnicast() || !address(about.DestinationAddressSlice()).IsGlobalUnicast() || about.FragmentOffset() != 0 || errorIn(about) != nil {
		return nil
	}
	ip := header.IPv4(append(make([]byte, headers), about[:min(len(about), longest-headers)]...))
	ip.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(ip)), TTL: ttl, Protocol: flow.ProtoICMP, SrcAddr: from, DstAddr: to,
	})
	setChecksum(ip)
	message := header.ICMPv4(ip.Payload())
	message.SetType(kind)
	message.SetCode(code)
	message.SetMTU(mtu)
	setICMPChecksum(message)
	return ip
}

// translateInbound translates an error for a floating IP to the fixed address.
func translateInbound(ip header.IPv4, fixed netip.Addr) header.IPv4 {
	return translate(ip, fixed, header.IPv4.DestinationAddressSlice, header.IPv4.SourceAddressSlice)
}

// translateOutbound translates an error from a fixed address to its floating IP.
func translateOutbound(ip header.IPv4, floating netip.Addr) header.IPv4 {
	return translate(ip, floating, header.IPv4.SourceAddressSlice, header.IPv4.DestinationAddressSlice)
}

// translate replaces an address of an error, and the same address at the other end of the packet that it
// quotes. An error that quotes somebody else's packet is dropped (RFC 5508, REQ-3 to REQ-5).
func translate(ip header.IPv4, to netip.Addr, outer, inner func(header.IPv4) []byte) header.IPv4 {
	message := errorIn(ip)
	if message == nil || ip.More() || checksum.Checksum(message, 0) != 0xffff {
		return nil
	}
	quoted := header.IPv4(message.Payload())
	if len(quoted) < header.IPv4MinimumSize || quoted.HeaderLength() < header.IPv4MinimumSize || len(quoted) < int(quoted.HeaderLength()) ||
		!slices.Equal(inner(quoted), outer(ip)) {
		return nil
	}
	if quoted.FragmentOffset() == 0 {
		adjustTransport(quoted.TransportProtocol(), quoted[quoted.HeaderLength():], address(outer(ip)), to)
	}
	copy(inner(quoted), to.AsSlice())
	copy(outer(ip), to.AsSlice())
	setChecksum(quoted)
	setICMPChecksum(message)
	setChecksum(ip)
	return ip
}

// adjustTransport corrects the checksum of a TCP or UDP header for another address, if enough of it is there.
func adjustTransport(protocol tcpip.TransportProtocolNumber, transport []byte, old, new netip.Addr) {
	switch {
	case protocol == header.TCPProtocolNumber && len(transport) >= header.TCPMinimumSize:
		header.TCP(transport).UpdateChecksumPseudoHeaderAddress(old, new, true)
	case protocol == header.UDPProtocolNumber && len(transport) >= header.UDPMinimumSize && header.UDP(transport).Checksum() != 0:
		header.UDP(transport).UpdateChecksumPseudoHeaderAddress(old, new, true)
	}
}

// fragment cuts a datagram, which may be a fragment, into pieces of at most mtu bytes. Options stay in the
// first piece only.
func fragment(ip header.IPv4, mtu uint16) (pieces []header.IPv4) {
	if ip == nil || int(mtu) < int(ip.HeaderLength())+8 {
		return nil
	}
	head, offset, payload := ip[:ip.HeaderLength()], int(ip.FragmentOffset()), ip.Payload()
	for len(payload) > 0 && offset+len(payload) <= maxPayload {
		n := len(payload)
		var flags uint8
		if room := int(mtu) - len(head); n > room {
			n = room &^ 7
		}
		if n < len(payload) || ip.More() {
			flags = header.IPv4FlagMoreFragments
		}
		piece := header.IPv4(slices.Concat([]byte(head), payload[:n]))
		piece.SetHeaderLength(uint8(len(head)))
		piece.SetTotalLength(uint16(len(piece)))
		piece.SetFlagsFragmentOffset(flags, uint16(offset))
		setChecksum(piece)
		pieces = append(pieces, piece)
		head, offset, payload = head[:header.IPv4MinimumSize], offset+n, payload[n:]
	}
	return pieces
}

// maxPayload is the most that an IPv4 datagram carries.
const maxPayload = 0xffff - header.IPv4MinimumSize
