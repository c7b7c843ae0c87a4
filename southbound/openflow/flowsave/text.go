package flowsave

import (
	"encoding/base64"
	"errors"
	"hash/crc32"
	"slices"

	"kvnet/southbound/openflow/wire"
)

// MarshalText returns the OpenFlow 1.3 messages that add the rules, followed by their CRC-32, in base64.
func (r *Rules) MarshalText() ([]byte, error) {
	b := slices.Concat(r.messages()...)
	return base64.StdEncoding.AppendEncode(nil, be.AppendUint32(b, crc32.ChecksumIEEE(b))), nil
}

var errDamaged = errors.New("the saved rules are damaged")

// UnmarshalText reads what MarshalText has written.
func (r *Rules) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	end := len(b) - crc32.Size
	if err != nil || end < 0 || crc32.ChecksumIEEE(b[:end]) != be.Uint32(b[end:]) {
		return errDamaged
	}
	var out Rules
	for b = b[:end]; len(b) > 0; {
		if len(b) < wire.HeaderLen || b[0] != wire.Version {
			return errDamaged
		}
		switch n := int(be.Uint16(b[2:])); {
		case n > len(b):
			return errDamaged
		case b[1] == wire.TypeMeterMod && n >= wire.HeaderLen+meterFixed:
			out.meters, b = append(out.meters, b[:n]), b[n:]
		case b[1] == wire.TypeGroupMod && n >= wire.HeaderLen+groupFixed:
			out.groups, b = append(out.groups, b[:n]), b[n:]
		case b[1] == wire.TypeFlowMod && n >= flowFixed:
			out.flows, b = append(out.flows, b[:n]), b[n:]
		default:
			return errDamaged
		}
	}
	*r = out
	return nil
}
