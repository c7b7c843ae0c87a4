package flow

import (
	"fmt"
	"math/bits"

	"kvnet/southbound/internal/ofwire"
)

// AppendOXM appends the fields of m as OXM entries. m must be valid and its port numbered.
// Like Open vSwitch, it omits the mask of an exact match.
func (m *Match) AppendOXM(b []byte) []byte {
	for f, v := range m.values {
		if f.wide() {
			b = f.appendWideOXM(b, *f.prefix(m))
			continue
		}
		header, size := f.oxm.Header(), f.oxm.Len
		if v = f.wireValue(v); v.Mask == f.ones() {
			b = ofwire.AppendUint(be.AppendUint32(b, header), v.Value, size)
			continue
		}
		b = be.AppendUint32(b, f.maskedHeader())
		b = ofwire.AppendUint(ofwire.AppendUint(b, v.Value, size), v.Mask, size)
	}
	return b
}

// maskedHeader is the header of an entry with a mask.
func (f *fieldInfo) maskedHeader() uint32 {
	const hasMask = 1 << 8
	return f.oxm.Header() + hasMask + uint32(f.oxm.Len)
}

// DecodeOXM sets m to a list of OXM entries. It fails unless m means exactly what they do.
func (m *Match) DecodeOXM(b []byte) error {
	*m = Match{}
	var seen fieldSet
	r := ofwire.Reader{Data: b}
	for r.More() {
		o := r.OXM()
		f := fieldsByOXM[o.Field]
		switch {
		case r.Err != nil:
			return r.Err
		case f == nil || f.at.kind == slotNone:
			return fmt.Errorf("unknown %v", o.Field)
		case seen&f.bit() != 0:
			return fmt.Errorf("%s is there twice", f.name)
		case !f.connection && f.needs != 0 && m.properties()&f.needs != f.needs:
			return fmt.Errorf("%s must follow %s", f.name, propertyNames[f.needs])
		case !f.decode(m, o):
			return fmt.Errorf("%s with value %x/%x", f.name, o.Value, o.Mask)
		}
		seen |= f.bit()
	}
	m.Connection = seen&connectionFields != 0
	set, err := m.validate()
	if lost := seen ^ set; err == nil && lost != 0 {
		f := fieldTable[bits.TrailingZeros64(uint64(lost))]
		return fmt.Errorf("%s is zero, is missing or conflicts with another field", f.name)
	}
	return err
}

// decode stores an entry in m, and reports whether its member can hold it.
func (f *fieldInfo) decode(m *Match, o ofwire.OXM) bool {
	if f.wide() {
		*f.prefix(m) = widePrefix(o)
		return true
	}
	v, ok := Masked64{ofwire.Uint(o.Value), f.ones()}, true
	if o.Mask != nil {
		v.Mask, ok = ofwire.Uint(o.Mask), f.at.maskable()
	}
	if f.format.fromWire != nil {
		v, ok = f.format.fromWire(v)
	}
	f.at.store(m, v)
	return ok
}
