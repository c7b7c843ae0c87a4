package tap

import (
	"encoding/binary"
	"fmt"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
	"kvnet/southbound/trace"
)

const echoID = 0x6b76

// Frame returns the Ethernet frame with the headers of p and a payload.
func Frame(p trace.Packet, payload []byte) ([]byte, error) {
	var transport gopacket.SerializableLayer
	switch p.Protocol {
	case flow.ProtoTCP:
		transport = &layers.TCP{SrcPort: layers.TCPPort(p.SrcPort), DstPort: layers.TCPPort(p.DstPort), Seq: 1, Window: 1024, SYN: p.TCPFlags&flow.TCPSyn != 0}
	case flow.ProtoUDP:
		transport = &layers.UDP{SrcPort: layers.UDPPort(p.SrcPort), DstPort: layers.UDPPort(p.DstPort)}
	case flow.ProtoICMPv6:
		transport = &layers.ICMPv6{TypeCode: layers.CreateICMPv6TypeCode(p.ICMPType, 0)}
		payload = append(binary.BigEndian.AppendUint32(nil, echoID<<16|1), payload...) // identifier and sequence number
	default:
		transport = &layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(p.ICMPType, 0), Id: echoID, Seq: 1}
	}
	b, err := packet.IP{
		Link: packet.Ethernet{Src: p.EthSrc, Dst: p.EthDst, VLAN: p.VLAN},
		Src:  p.Src, Dst: p.Dst, Protocol: p.Protocol, TTL: 64, DontFragment: true,
	}.Frame(transport, payload)
	if err != nil {
		return nil, fmt.Errorf("build the packet %s: %w", p, err)
	}
	return b, nil
}
