package trace

import (
	"cmp"
	"fmt"
	"net/netip"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// The types of ICMP that ping uses.
const (
	EchoReply   uint8 = 0
	EchoRequest uint8 = 8

	EchoRequest6 uint8 = 128
	EchoReply6   uint8 = 129
)

// Packet holds the headers of a frame. Unless it says otherwise, that is a whole IP packet of TCP, UDP, ICMP or ICMPv6.
type Packet struct {
	EthSrc, EthDst   model.MAC
	VLAN             uint16 // 0: no tag
	Protocol         uint8
	Src, Dst         netip.Addr
	SrcPort, DstPort uint16 // 0 for ICMP
	TCPFlags         uint16
	ICMPType         uint8
	// TTL counts as 64 if it is 0 when a trace begins.
	TTL uint8
	// Length is the length of the frame. Adding or removing a VLAN tag does not change it.
	Length uint16
	// TunID and TunDst are those of the tunnel that the packet leaves by.
	TunID  uint64
	TunDst netip.Addr
	// TunSrc is the remote end of the tunnel that the packet arrived by.
	TunSrc netip.Addr
	// PktMark survives patch ports. A Network clears it on tunnels and wires.
	PktMark uint32

	// EtherType is 0 for IP. For ARP, Src and Dst are the addresses of sender and target.
	EtherType uint16
	// Code is the ICMP code, or the ARP operation.
	Code     uint8
	Fragment flow.Fragment // flow.FragmentFirst or flow.FragmentLater; 0: the packet is whole
	NDTarget netip.Addr
	// LinkAddress is the sender's MAC in ARP, or the link-layer address option of neighbour discovery.
	LinkAddress model.MAC
}

// Ping returns an echo request without addresses.
func Ping(f model.Family) Packet {
	if f == model.IPv6 {
		return Packet{Protocol: flow.ProtoICMPv6, ICMPType: EchoRequest6}
	}
	return Packet{Protocol: flow.ProtoICMP, ICMPType: EchoRequest}
}

// Family returns the family of the packet's addresses.
func (p Packet) Family() model.Family { return model.FamilyOf(p.Dst) }

// EthType returns the packet's EtherType.
func (p Packet) EthType() uint16 {
	if p.Dst.Is6() {
		return cmp.Or(p.EtherType, flow.EthTypeIPv6)
	}
	return cmp.Or(p.EtherType, flow.EthTypeIPv4)
}

// IsICMP reports whether p is an ICMP or ICMPv6 message.
func (p Packet) IsICMP() bool { return isICMP(p.Protocol) }

func isICMP(protocol uint8) bool { return protocol == flow.ProtoICMP || protocol == flow.ProtoICMPv6 }

func (p Packet) isEchoReply() bool { return p.IsICMP() && p.ICMPType == p.Answer().ICMPType }

// defaultTTL is the TTL that Linux sends with.
const defaultTTL = 64

// withTTL returns p with the default TTL if it has none.
func (p Packet) withTTL() Packet {
	p.TTL = cmp.Or(p.TTL, defaultTTL)
	return p
}

// Answer returns what the receiver of p sends if it accepts p. It has no Ethernet header yet.
func (p Packet) Answer() Packet {
	a := Packet{Protocol: p.Protocol, Src: p.Dst, Dst: p.Src, SrcPort: p.DstPort, DstPort: p.SrcPort, ICMPType: EchoReply}
	switch p.Protocol {
	case flow.ProtoTCP:
		a.TCPFlags = flow.TCPSyn | flow.TCPAck
	case flow.ProtoICMPv6:
		a.ICMPType = EchoReply6
	}
	return a
}

// Source returns the source address, with the port if the protocol has one.
func (p Packet) Source() string { return p.end(p.EthSrc, p.Src, p.SrcPort) }

// Destination is like Source.
func (p Packet) Destination() string { return p.end(p.EthDst, p.Dst, p.DstPort) }

// isBareFrame reports whether the packet has only an Ethernet header.
func (p Packet) isBareFrame() bool { return p.EtherType != 0 && !p.Src.IsValid() }

func (p Packet) end(mac model.MAC, ip netip.Addr, port uint16) string {
	if p.isBareFrame() {
		return mac.String()
	}
	if p.IsICMP() {
		return ip.String()
	}
	return netip.AddrPortFrom(ip, port).String()
}

// Service returns protocol and destination port, such as "TCP 80".
func (p Packet) Service() string {
	if p.IsICMP() {
		return p.protocol()
	}
	return fmt.Sprintf("%s %d", p.protocol(), p.DstPort)
}

// String returns protocol, source and destination.
func (p Packet) String() string {
	return fmt.Sprintf("%s %s > %s", p.protocol(), p.Source(), p.Destination())
}

func (p Packet) protocol() string {
	if p.isBareFrame() {
		return "Ethernet"
	}
	switch p.Protocol {
	case flow.ProtoTCP:
		return model.ProtocolTCP
	case flow.ProtoUDP:
		return model.ProtocolUDP
	case flow.ProtoICMPv6:
		return "ICMPv6"
	}
	return model.ProtocolICMP
}
