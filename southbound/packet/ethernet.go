package packet

import (
	"slices"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/model"
)

const (
	ethernetLen = 14
	vlanLen     = 4
	minFrameLen = 60 // without the frame check sequence
)

// Broadcast is the address of all machines on a network.
var Broadcast = model.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// Ethernet is the link header of a frame.
type Ethernet struct {
	Src, Dst model.MAC
	VLAN     uint16 // 0: untagged
}

// frame serializes the header and the layers after it, padded to minFrameLen.
func (e Ethernet) frame(etherType layers.EthernetType, rest ...gopacket.SerializableLayer) ([]byte, error) {
	header := &layers.Ethernet{SrcMAC: e.Src[:], DstMAC: e.Dst[:], EthernetType: etherType}
	all := append(make([]gopacket.SerializableLayer, 0, 5), header)
	if e.VLAN != 0 {
		header.EthernetType = layers.EthernetTypeDot1Q
		all = append(all, &layers.Dot1Q{VLANIdentifier: e.VLAN, Type: etherType})
	}
	b := gopacket.NewSerializeBufferExpectedSize(minFrameLen, minFrameLen-arpFrameLen)
	options := gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}
	if err := gopacket.SerializeLayers(b, options, append(all, rest...)...); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// parseEthernet splits a frame into header and payload. ok is false if the frame is too
// short or has another EtherType.
func parseEthernet(frame []byte, etherType layers.EthernetType) (e Ethernet, payload []byte, ok bool) {
	var header layers.Ethernet
	if header.DecodeFromBytes(frame, gopacket.NilDecodeFeedback) != nil {
		return e, nil, false
	}
	e = Ethernet{Src: model.MAC(header.SrcMAC), Dst: model.MAC(header.DstMAC)}
	if header.EthernetType != layers.EthernetTypeDot1Q {
		return e, header.Payload, header.EthernetType == etherType
	}
	var tag layers.Dot1Q
	if tag.DecodeFromBytes(header.Payload, gopacket.NilDecodeFeedback) != nil {
		return e, nil, false
	}
	e.VLAN = tag.VLANIdentifier
	return e, tag.Payload, tag.Type == etherType
}

// Tagged is the frame b with a VLAN tag; b itself if id is 0.
func Tagged(b []byte, id uint16) []byte {
	if id == 0 {
		return b
	}
	const addresses, tpid = 12, layers.EthernetTypeDot1Q
	tag := [vlanLen]byte{byte(tpid >> 8), byte(tpid & 0xff), byte(id >> 8), byte(id)}
	return slices.Concat(b[:addresses], tag[:], b[addresses:])
}
