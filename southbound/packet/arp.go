package packet

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/model"
)

// Operations of an ARP packet.
const (
	ARPRequest uint16 = 1
	ARPReply   uint16 = 2
)

// arpFrameLen is the length of an untagged ARP frame without padding.
const arpFrameLen = ethernetLen + 28

// ARP is an ARP packet for IPv4 over Ethernet.
type ARP struct {
	Op        uint16
	SenderMAC model.MAC
	SenderIP  netip.Addr
	TargetMAC model.MAC
	TargetIP  netip.Addr
	VLAN      uint16 // the VLAN id of a frame that was read; 0: none
}

// Gratuitous reports whether the sender speaks of its own address, asked by nobody.
func (p ARP) Gratuitous() bool { return p.SenderIP == p.TargetIP }

// RequestFrame is the broadcast that asks for the MAC of target, padded to the
// length of the shortest Ethernet frame. Both addresses are IPv4.
func RequestFrame(mac model.MAC, ip, target netip.Addr) []byte {
	return arpFrame(Broadcast, ARP{Op: ARPRequest, SenderMAC: mac, SenderIP: ip, TargetIP: target})
}

// ProbeFrame asks whether somebody at dst has the address target, without saying an
// address of its own (the ARP probe of RFC 5227), so that nobody learns anything from
// the question.
func ProbeFrame(mac, dst model.MAC, target netip.Addr) []byte {
	return arpFrame(dst, ARP{Op: ARPRequest, SenderMAC: mac, SenderIP: netip.IPv4Unspecified(), TargetIP: target})
}

// DefenceFrame is the broadcast that tells everybody that ip is at mac, as a request (the
// ARP announcement of RFC 5227). Linux believes it at once, also if somebody else has just
// answered for ip; a reply it believes only a second later.
func DefenceFrame(mac model.MAC, ip netip.Addr) []byte {
	return arpFrame(Broadcast, ARP{Op: ARPRequest, SenderMAC: mac, SenderIP: ip, TargetIP: ip})
}

// ReplyFrame is an answer of p's sender to p's target.
func ReplyFrame(p ARP) []byte {
	p.Op = ARPReply
	return arpFrame(p.TargetMAC, p)[:arpFrameLen]
}

// GratuitousFrame is the broadcast reply that tells everybody that ip is at mac.
// It is not padded, as ONOS sends it. Only with mac as its target too does Linux accept it within a second of another change.
func GratuitousFrame(mac model.MAC, ip netip.Addr) []byte {
	return arpFrame(Broadcast, ARP{Op: ARPReply, SenderMAC: mac, SenderIP: ip, TargetMAC: mac, TargetIP: ip})[:arpFrameLen]
}

// RARPFrame is the broadcast by which a hypervisor tells switches where a MAC is. It changes no ARP cache.
func RARPFrame(mac model.MAC) []byte {
	const reverseRequest, etherTypeAt, etherTypeRARP = 3, 12, 0x8035
	b := arpFrame(Broadcast, ARP{Op: reverseRequest, SenderMAC: mac, TargetMAC: mac})
	binary.BigEndian.PutUint16(b[etherTypeAt:], etherTypeRARP)
	return b
}

// arpFrame returns p as a padded, untagged frame.
func arpFrame(dst model.MAC, p ARP) []byte {
	var sender, target [4]byte
	copy(sender[:], p.SenderIP.AsSlice())
	copy(target[:], p.TargetIP.AsSlice())
	// Serializing fails only on addresses of the wrong length, and these are arrays.
	b, _ := Ethernet{Src: p.SenderMAC, Dst: dst}.frame(layers.EthernetTypeARP, &layers.ARP{
		AddrType: layers.LinkTypeEthernet, Protocol: layers.EthernetTypeIPv4, Operation: p.Op,
		SourceHwAddress: p.SenderMAC[:], SourceProtAddress: sender[:],
		DstHwAddress: p.TargetMAC[:], DstProtAddress: target[:],
	})
	return b
}

// ErrNotARP says that a frame holds no ARP packet for IPv4 over Ethernet.
var ErrNotARP = errors.New("the frame holds no ARP packet for IPv4 over Ethernet")

// ParseARP reads the ARP packet of a frame, with or without one VLAN tag.
func ParseARP(b []byte) (ARP, error) {
	link, payload, ok := parseEthernet(b, layers.EthernetTypeARP)
	var a layers.ARP
	if !ok || a.DecodeFromBytes(payload, gopacket.NilDecodeFeedback) != nil {
		return ARP{}, ErrNotARP
	}
	if a.AddrType != layers.LinkTypeEthernet || a.Protocol != layers.EthernetTypeIPv4 || a.HwAddressSize != 6 || a.ProtAddressSize != 4 {
		return ARP{}, ErrNotARP
	}
	return ARP{
		Op:        a.Operation,
		SenderMAC: model.MAC(a.SourceHwAddress),
		SenderIP:  netip.AddrFrom4([4]byte(a.SourceProtAddress)),
		TargetMAC: model.MAC(a.DstHwAddress),
		TargetIP:  netip.AddrFrom4([4]byte(a.DstProtAddress)),
		VLAN:      link.VLAN,
	}, nil
}
