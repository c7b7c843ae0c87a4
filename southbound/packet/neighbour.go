package packet

import (
	"fmt"
	"net/netip"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/mdlayher/ndp"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/model"
)

// NDHopLimit is the hop limit of all neighbour discovery. It proves that no router has forwarded the message.
const NDHopLimit = 255

// AllNodes is the address of all IPv6 hosts on a link.
var AllNodes = netip.IPv6LinkLocalAllNodes()

// MulticastMAC returns the MAC of an IPv6 multicast address.
func MulticastMAC(group netip.Addr) model.MAC {
	b := group.As16()
	return model.MAC{0x33, 0x33, b[12], b[13], b[14], b[15]}
}

// SolicitedNode returns the multicast address to which solicitations for an IPv6 address go.
func SolicitedNode(ip netip.Addr) netip.Addr {
	b := ip.As16()
	return netip.AddrFrom16([16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff, 13: b[13], 14: b[14], 15: b[15]})
}

// NDFrame builds the frame of a neighbour discovery message.
func NDFrame(link Ethernet, src, dst netip.Addr, m ndp.Message) ([]byte, error) {
	message, err := ndp.MarshalMessageChecksum(m, src, dst)
	if err != nil {
		return nil, fmt.Errorf("encode a %s: %w", m.Type(), err)
	}
	return IP{Link: link, Src: src, Dst: dst, Protocol: uint8(layers.IPProtocolICMPv6), TTL: NDHopLimit}.Frame(gopacket.Payload(message), nil)
}

// ND returns the neighbour discovery message of a datagram, or nil. It leaves out the options, which no receiver needs.
func (d Datagram) ND() ndp.Message {
	icmp := d.ICMPv6()
	if icmp == nil || icmp.Code() != 0 {
		return nil
	}
	length := header.ICMPv6NeighborSolicitMinimumSize
	switch icmp.Type() {
	case header.ICMPv6RouterSolicit:
		length = header.ICMPv6MinimumSize
	case header.ICMPv6NeighborSolicit, header.ICMPv6NeighborAdvert:
	default:
		return nil
	}
	m, err := ndp.ParseMessage(icmp[:min(length, len(icmp))])
	if err != nil {
		return nil
	}
	return m
}

// ResolveFrame asks for the MAC of target, by ARP or by a neighbour solicitation. Both addresses are of one family.
func ResolveFrame(mac model.MAC, ip, target netip.Addr) []byte {
	if target.Is4() {
		return RequestFrame(mac, ip, target)
	}
	to := SolicitedNode(target)
	frame, _ := NDFrame(Ethernet{Src: mac, Dst: MulticastMAC(to)}, ip, to, &ndp.NeighborSolicitation{ // it fails only for IPv4 addresses
		TargetAddress: target, Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: mac[:]}},
	})
	return frame
}

// AnnouncementFrame tells all hosts that a router's address is at mac, by gratuitous ARP or by a neighbour advertisement.
func AnnouncementFrame(mac model.MAC, ip netip.Addr) []byte {
	if ip.Is4() {
		return GratuitousFrame(mac, ip)
	}
	return AdvertisementFrame(Ethernet{Src: mac}, ip, netip.IPv6Unspecified())
}

// AdvertisementFrame says that a router's IPv6 address is at the frame's source MAC. It goes to all hosts if the
// address of the one that asked is unspecified.
func AdvertisementFrame(link Ethernet, target, asker netip.Addr) []byte {
	solicited := !asker.IsUnspecified()
	if !solicited {
		asker, link.Dst = AllNodes, MulticastMAC(AllNodes)
	}
	frame, _ := NDFrame(link, target, asker, &ndp.NeighborAdvertisement{ // it fails only for IPv4 addresses
		Router: true, Solicited: solicited, Override: true, TargetAddress: target,
		Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: link.Src[:]}},
	})
	return frame
}
