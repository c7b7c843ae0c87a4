package icmp

import (
	"net/netip"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

var routesIPv6 = state.NewFact(func(db state.View, router string) bool {
	return len(handlers.RoutingTableOf(db.In(model.IPv6), router).Internal) > 0
})

// noRoute reports the packets from inside that no route takes, and counts them as dropped. Without an error,
// a dual-stack guest would wait for a timeout before it tries the other family.
func noRoute(gateway rule.Draft, router model.MAC) {
	const belowRoutes = flow.PriorityNoSNAT + 1
	punt := handlers.Punt{Router: router, Reason: handlers.PuntNoRoute}.Actions()
	gateway.In(flow.TableGwEntry, belowRoutes).IP().ToMAC(router).After(puntCopy(punt)).Goto(flow.TableDrops)
}

// ipPacket is a whole IP packet of either family.
type ipPacket []byte

// packetIn is datagramIn for both families.
func packetIn(frame []byte) (ipPacket, bool) {
	if d, ok := packet.ParseIP(frame); ok && d.Src.Is6() {
		return d.Bytes, d.Missing == 0
	}
	ip, ok := datagramIn(frame)
	return ipPacket(ip), ok
}

func (d ipPacket) family() model.Family {
	if header.IPVersion(d) == header.IPv6Version {
		return model.IPv6
	}
	return model.IPv4
}

func (d ipPacket) ends() (src, dst netip.Addr) {
	if d.family() == model.IPv6 {
		return header.IPv6(d).SourceAddress(), header.IPv6(d).DestinationAddress()
	}
	return header.IPv4(d).SourceAddress(), header.IPv4(d).DestinationAddress()
}

// mayFragment reports whether a router may fragment d.
func (d ipPacket) mayFragment() bool {
	return d.family() == model.IPv4 && header.IPv4(d).Flags()&header.IPv4FlagDontFragment == 0
}

// expired returns the error that the TTL of d has run out, or nil.
func (d ipPacket) expired(from netip.Addr) []byte {
	if d.family() == model.IPv6 {
		return errorAbout6(d, from, header.ICMPv6TimeExceeded, 0)
	}
	return timeExceeded(header.IPv4(d), from)
}

// tooBig returns the error that d exceeds an MTU, or nil.
func (d ipPacket) tooBig(from netip.Addr, mtu uint16) []byte {
	if d.family() == model.IPv6 {
		return errorAbout6(d, from, header.ICMPv6PacketTooBig, mtu)
	}
	return fragmentationNeeded(header.IPv4(d), from, mtu)
}

// unroutable returns the error that no route leads to the destination of d, or nil.
func (d ipPacket) unroutable(from netip.Addr) []byte {
	if d.family() == model.IPv6 {
		return errorAbout6(d, from, header.ICMPv6DstUnreachable, 0)
	}
	return errorAbout(header.IPv4(d), from, header.ICMPv4DstUnreachable, header.ICMPv4NetUnreachable, 0)
}

// errorAbout6 makes an ICMPv6 error. There is none about an error, or a packet that is not between two hosts (RFC 4443, 2.4).
func errorAbout6(about ipPacket, from netip.Addr, kind header.ICMPv6Type, mtu uint16) []byte {
	const headers, hopLimit = header.IPv6MinimumSize + header.ICMPv6MinimumSize, 64
	src, dst := about.ends()
	if !from.Is6() || !src.IsGlobalUnicast() || !dst.IsGlobalUnicast() || isError6(about) {
		return nil
	}
	ip := header.IPv6(append(make([]byte, headers), about[:min(len(about), model.MinMTU6-headers)]...))
	ip.Encode(&header.IPv6Fields{
		PayloadLength: uint16(len(ip) - header.IPv6MinimumSize), TransportProtocol: header.ICMPv6ProtocolNumber, HopLimit: hopLimit, SrcAddr: from, DstAddr: src,
	})
	message := header.ICMPv6(ip.Payload())
	message.SetType(kind)
	message.SetMTU(uint32(mtu))
	message.SetChecksum(header.ICMPv6Checksum(header.ICMPv6ChecksumParams{Header: message, Src: from, Dst: src}))
	return ip
}

// isError6 reports whether a datagram is an ICMPv6 error, also behind extension headers.
func isError6(d ipPacket) bool {
	const firstInformational = 128
	message, ok := gopacket.NewPacket(d, layers.LayerTypeIPv6, gopacket.Lazy).Layer(layers.LayerTypeICMPv6).(*layers.ICMPv6)
	return ok && message.TypeCode.Type() < firstInformational
}
