package wire

import (
	"fmt"
	"slices"

	"kvnet/southbound/internal/ofwire"
)

const niciraPacketIn2 = 30

// Types of the properties of an NXT_PACKET_IN2.
const (
	propertyPacket   = 0
	propertyTable    = 3
	propertyCookie   = 4
	propertyReason   = 5
	propertyMetadata = 6
	propertyUserdata = 7
)

// DecodePacketIn2 decodes an NXT_PACKET_IN2. It leaves TotalLen zero.
func DecodePacketIn2(b []byte) (PacketIn, error) {
	r, _, err := message(b, TypeExperimenter)
	if err != nil {
		return PacketIn{}, fmt.Errorf("decode a packet-in: %w", err)
	}
	if r.U32() != ofwire.ExperimenterNicira || r.U32() != niciraPacketIn2 {
		r.Fail("it is another message of an experimenter")
	}
	var p PacketIn
	for r.More() {
		const headerLen = 4
		typ := r.U16()
		length := int(r.U16())
		value := r.Sub(length - headerLen)
		r.Skip(ofwire.Pad8(length))
		if p.readProperty(typ, value); value.Err != nil {
			r.Fail("property %d: %w", typ, value.Err)
		}
	}
	if r.Err != nil {
		return PacketIn{}, fmt.Errorf("decode a packet-in: %w", r.Err)
	}
	return p, nil
}

func (p *PacketIn) readProperty(typ uint16, value *reader) {
	switch typ {
	case propertyPacket:
		p.Data = slices.Clone(value.Rest())
	case propertyTable:
		p.Table = value.U8()
	case propertyCookie:
		value.Skip(4) // padding
		p.Cookie = value.U64()
	case propertyReason:
		p.Reason = value.U8()
	case propertyMetadata:
		p.readFields(value)
	case propertyUserdata:
		p.Userdata = slices.Clone(value.Rest())
	}
}
