package tap

import (
	"fmt"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
	"kvnet/southbound/trace"
)

// Frame returns the Ethernet frame with the headers of p and a payload.
func Frame(p trace.Packet, payload []byte) ([]byte, error) {
	var transport gopacket.SerializableLayer
	switch p.Protocol {
	case flow.ProtoTCP:
		transport = &layers.TCP{SrcPort: layers.TCPPort(p.SrcPort), DstPort: layers.TCPPort(p.DstPort), Seq: 1, Window: 1024, SYN: p.TCPFlags&flow.TCPSyn != 0}
	case flow.ProtoUDP:
		transport = &layers.UDP{SrcPort: layers.UDPPort(p.SrcPort), DstPort: layers.UDPPort(p.DstPort)}
	default:
		transport = &layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(p.ICMPType, 0), Id: 0x6b76, Seq: 1}
	}
	b, err := packet.IPv4{
		Link: packet.Ethernet{Src: p.EthSrc, Dst: p.EthDst, VLAN: p.VLAN},
		Src:  p.Src, Dst: p.Dst, Protocol: p.Protocol, TTL: 64, DontFragment: true,
	}.Frame(transport, payload)
	if err != nil {
		return nil, fmt.Errorf("make a frame of %s: %w", p, err)
	}
	return b, nil
}
