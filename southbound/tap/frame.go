package tap

import (
	"fmt"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// Frame returns the Ethernet frame with the headers of p and a payload.
func Frame(p trace.Packet, payload []byte) ([]byte, error) {
	ethernet := &layers.Ethernet{SrcMAC: p.EthSrc[:], DstMAC: p.EthDst[:], EthernetType: layers.EthernetTypeIPv4}
	list := []gopacket.SerializableLayer{ethernet}
	if p.VLAN != 0 {
		ethernet.EthernetType = layers.EthernetTypeDot1Q
		list = append(list, &layers.Dot1Q{VLANIdentifier: p.VLAN, Type: layers.EthernetTypeIPv4})
	}
	ip := &layers.IPv4{Version: 4, TTL: 64, Flags: layers.IPv4DontFragment, Protocol: layers.IPProtocol(p.Protocol), SrcIP: p.Src.AsSlice(), DstIP: p.Dst.AsSlice()}
	var transport gopacket.SerializableLayer
	var err error
	switch p.Protocol {
	case flow.ProtoTCP:
		tcp := &layers.TCP{SrcPort: layers.TCPPort(p.SrcPort), DstPort: layers.TCPPort(p.DstPort), Seq: 1, Window: 1024, SYN: p.TCPFlags&flow.TCPSyn != 0}
		transport, err = tcp, tcp.SetNetworkLayerForChecksum(ip)
	case flow.ProtoUDP:
		udp := &layers.UDP{SrcPort: layers.UDPPort(p.SrcPort), DstPort: layers.UDPPort(p.DstPort)}
		transport, err = udp, udp.SetNetworkLayerForChecksum(ip)
	default:
		transport = &layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(p.ICMPType, 0), Id: 0x6b76, Seq: 1}
	}
	b := gopacket.NewSerializeBuffer()
	if err == nil {
		err = gopacket.SerializeLayers(b, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}, append(list, ip, transport, gopacket.Payload(payload))...)
	}
	if err != nil {
		return nil, fmt.Errorf("make a frame of %s: %w", p, err)
	}
	return b.Bytes(), nil
}
