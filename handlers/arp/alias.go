package arp

import (
	"net/netip"

	"kvnet/model"
	"kvnet/southbound/packet"
)

// Operations of a Packet.
const (
	Request = packet.ARPRequest
	Reply   = packet.ARPReply
)

var (
	// Broadcast is [packet.Broadcast].
	Broadcast = packet.Broadcast
	// ErrNotARP is [packet.ErrNotARP].
	ErrNotARP = packet.ErrNotARP
)

// Packet is [packet.ARP].
type Packet = packet.ARP

// RequestFrame calls [packet.RequestFrame].
func RequestFrame(mac model.MAC, ip, target netip.Addr) []byte {
	return packet.RequestFrame(mac, ip, target)
}

// ProbeFrame calls [packet.ProbeFrame].
func ProbeFrame(mac, dst model.MAC, target netip.Addr) []byte {
	return packet.ProbeFrame(mac, dst, target)
}

// DefenceFrame calls [packet.DefenceFrame].
func DefenceFrame(mac model.MAC, ip netip.Addr) []byte { return packet.DefenceFrame(mac, ip) }

// ReplyFrame calls [packet.ReplyFrame].
func ReplyFrame(p Packet) []byte { return packet.ReplyFrame(p) }

// GratuitousFrame calls [packet.GratuitousFrame].
func GratuitousFrame(mac model.MAC, ip netip.Addr) []byte { return packet.GratuitousFrame(mac, ip) }

// Tagged calls [packet.Tagged].
func Tagged(b []byte, id uint16) []byte { return packet.Tagged(b, id) }

// Parse calls [packet.ParseARP].
func Parse(b []byte) (Packet, error) { return packet.ParseARP(b) }
