package mld

import (
	"net/netip"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"kvnet/model"
	"kvnet/southbound/packet"
)

type version uint8

const (
	version1 version = iota + 1
	version2
)

// parseQuery returns what a query asks for. The group of a general query is unspecified.
func parseQuery(frame []byte) (tag uint16, group netip.Addr, v version, ok bool) {
	for _, layer := range gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.NoCopy).Layers() {
		switch l := layer.(type) {
		case *layers.Dot1Q:
			tag = l.VLANIdentifier
		case *layers.MLDv1MulticastListenerQueryMessage:
			group, ok = netip.AddrFromSlice(l.MulticastAddress)
			v = version1
		case *layers.MLDv2MulticastListenerQueryMessage:
			group, ok = netip.AddrFromSlice(l.MulticastAddress)
			v = version2
		}
	}
	return tag, group, v, ok
}

// reportFrame says that the host with a MAC listens to a group.
func reportFrame(mac model.MAC, tag uint16, group netip.Addr, v version) ([]byte, error) {
	kind, to, body := header.ICMPv6MulticastListenerReport, group, make(header.MLD, header.MLDMinimumSize)
	if v == version1 {
		body.SetMulticastAddress(group)
	} else {
		records := header.MLDv2ReportSerializer{Records: []header.MLDv2ReportMulticastAddressRecordSerializer{
			{RecordType: header.MLDv2ReportRecordModeIsExclude, MulticastAddress: group},
		}}
		kind, to, body = header.ICMPv6MulticastListenerV2Report, header.MLDv2RoutersAddress, make(header.MLD, records.Length())
		records.SerializeInto(body)
	}
	from := model.WithMAC(model.LinkLocal, mac)
	icmp := append(header.ICMPv6{byte(kind), 0, 0, 0}, body...)
	icmp.SetChecksum(header.ICMPv6Checksum(header.ICMPv6ChecksumParams{Header: icmp, Src: from, Dst: to}))

	alert := header.IPv6ExtHdrSerializer{header.IPv6SerializableHopByHopExtHdr{&header.IPv6RouterAlertOption{Value: header.IPv6RouterAlertMLD}}}
	ip := make(header.IPv6, header.IPv6MinimumSize+alert.Length())
	ip.Encode(&header.IPv6Fields{
		PayloadLength: uint16(alert.Length() + len(icmp)), TransportProtocol: header.ICMPv6ProtocolNumber, HopLimit: header.MLDHopLimit,
		SrcAddr: from, DstAddr: to, ExtensionHeaders: alert,
	})
	return packet.Ethernet{Src: mac, Dst: packet.MulticastMAC(to), VLAN: tag}.WrapIP(append(ip, icmp...))
}
