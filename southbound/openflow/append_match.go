package openflow

import (
	"encoding/binary"

	"kvnet/southbound/flow"
)

var be = binary.BigEndian

// appendMatch appends m, which is valid and has its port's number, with its
// padding.
func appendMatch(b []byte, m *flow.Match) []byte {
	start := len(b)
	b = append(b, 0, 1, 0, 0) // OFPMT_OXM; the length follows
	b = m.AppendOXM(b)
	be.PutUint16(b[start+2:], uint16(len(b)-start))
	return pad8(b, start)
}

// pad8 fills what begins at start up to a multiple of 8 bytes.
func pad8(b []byte, start int) []byte {
	for (len(b)-start)%8 != 0 {
		b = append(b, 0)
	}
	return b
}
