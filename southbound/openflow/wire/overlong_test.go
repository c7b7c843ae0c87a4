package wire

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"kvnet/southbound/internal/ofwire"
)

func TestNoPartOfAnOverlongPacketInIsTakenForAMessage(t *testing.T) {
	u16 := func(n int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(n)) }
	framed := func(typ uint8, parts ...[]byte) []byte {
		body := slices.Concat(parts...)
		return slices.Concat([]byte{Version, typ}, u16(HeaderLen+len(body)), make([]byte, 4), body)
	}
	next := framed(TypeEchoRequest)
	for length := 65480; length <= 65531; length++ {
		packet := make([]byte, length)
		standard := slices.Concat(make([]byte, 4), u16(length), make([]byte, 10), u16(1), u16(4), make([]byte, 6))
		for name, m := range map[string][]byte{
			"PACKET_IN":      framed(TypePacketIn, standard, packet),
			"only headers":   framed(TypePacketIn, standard, packet[:128]),
			"NXT_PACKET_IN2": framed(TypeExperimenter, []byte{0, 0, 0x23, 0x20, 0, 0, 0, niciraPacketIn2, 0, 0}, u16(4+length), packet, make([]byte, ofwire.Pad8(4+length))),
		} {
			want := m
			if len(m) > MaxLen {
				want = next
			}
			if _, got, err := NewReader(bytes.NewReader(slices.Concat(m, next))).Next(); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s for %d bytes: read %d bytes, want %d: %v", name, length, len(got), len(want), err)
			}
		}
	}
}
