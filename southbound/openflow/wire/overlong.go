package wire

import (
	"encoding/binary"
	"io"

	"kvnet/southbound/internal/ofwire"
)

// Conntrack reassembles datagrams of up to 64 KiB. Open vSwitch sends such a packet whole even if the message then exceeds
// MaxLen, and lets the length in the header wrap around. A reader that trusted it would take the rest of the packet,
// which anybody can choose, for further messages of the switch.

// readHeader reads the next header into r.buf, and skips such packet-ins.
func (r *Reader) readHeader() error {
	for {
		if _, err := io.ReadFull(r.r, r.buf[:HeaderLen]); err != nil {
			return err
		}
		stated := int(binary.BigEndian.Uint16(r.buf[2:]))
		if r.buf[0] != Version || !r.isOverlong(r.buf[1], stated) {
			return nil
		}
		if _, err := r.r.Discard(1<<16 + stated - HeaderLen); err != nil {
			return err
		}
	}
}

// isOverlong compares the stated length of a message with that of the packet in it.
func (r *Reader) isOverlong(typ uint8, stated int) bool {
	switch typ {
	case TypePacketIn:
		const atPacketLen, atMatchLen, fixedLen = 12, 26, 26
		packet := r.peek(atPacketLen, 2)
		if packet <= MaxLen/2 {
			return false
		}
		match := r.peek(atMatchLen, 2)
		return fixedLen+match+ofwire.Pad8(match)+packet == 1<<16+stated // a shorter message may have only a part of its packet
	case TypeExperimenter:
		const atExperimenter, atSubtype, atProperty = 8, 12, 16 // the first property is the packet
		return r.peek(atExperimenter, 4) == int(ofwire.ExperimenterNicira) && r.peek(atSubtype, 4) == niciraPacketIn2 &&
			atProperty+r.peek(atProperty+2, 2) > stated
	}
	return false
}

// peek returns a number in the message whose header has been read. It is 0 after an error, which the next read meets too.
func (r *Reader) peek(offset, size int) int {
	b, err := r.r.Peek(offset - HeaderLen + size)
	if err != nil {
		return 0
	}
	return int(ofwire.Uint(b[offset-HeaderLen:]))
}
