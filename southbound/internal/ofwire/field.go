package ofwire

import (
	"encoding/binary"
	"fmt"
)

// Field is a field of a match or a set_field action, as class, number and length
// without mask (OpenFlow 1.3.5, section 7.2.3.2).
type Field struct {
	Class  uint16
	Number uint8
	Len    uint8
}

// Classes of fields.
const (
	ClassNXM0  uint16 = 0x0000
	ClassNXM1  uint16 = 0x0001
	ClassND    uint16 = 0x1000 // Ericsson's fields of neighbour discovery
	ClassBasic uint16 = 0x8000

	classExperimenter uint16 = 0xffff
)

// onfTCPFlags is the number of tcp_flags among the fields of ONF, by which Open vSwitch
// reports it.
const onfTCPFlags = 42

// NXMTCPFlags is the number of tcp_flags in ClassNXM1.
const NXMTCPFlags = 34

// Header is the header of f without mask, as actions name a field.
func (f Field) Header() uint32 {
	return uint32(f.Class)<<16 | uint32(f.Number)<<9 | uint32(f.Len)
}

// String writes f for an error message.
func (f Field) String() string {
	return fmt.Sprintf("field %d of class 0x%04x with %d bytes", f.Number, f.Class, f.Len)
}

// OXM is one field with its value, and its mask if it has one.
type OXM struct {
	Field       Field
	Value, Mask []byte
}

// OXM reads one field. Value and mask alias the input.
func (r *Reader) OXM() OXM {
	class, num, n := r.U16(), r.U8(), r.U8()
	o := OXM{Field: Field{class, num >> 1, n}}
	if class == classExperimenter {
		if e := r.U32(); r.Err == nil && (e != ExperimenterONF || num>>1 != onfTCPFlags || n < 4) {
			r.Fail("field %d of experimenter 0x%08x with %d bytes", num>>1, e, n)
			return o
		}
		n -= 4
		o.Field = Field{ClassNXM1, NXMTCPFlags, n}
	}
	if num&1 == 0 {
		o.Value = r.Take(int(n))
		return o
	}
	if n%2 != 0 {
		r.Fail("masked field of %d bytes: %w", n, ErrLength)
		return o
	}
	o.Field.Len = n / 2
	o.Value, o.Mask = r.Take(int(n/2)), r.Take(int(n/2))
	return o
}

// Uint is the value as a number.
func Uint(b []byte) uint64 {
	var n uint64
	for _, x := range b {
		n = n<<8 | uint64(x)
	}
	return n
}

// AppendUint appends the low size bytes of v, big-endian.
func AppendUint(b []byte, v uint64, size uint8) []byte {
	return binary.BigEndian.AppendUint64(b, v<<(64-8*size))[:len(b)+int(size)]
}
