package flow

import (
	"unique"

	"kvnet/southbound/internal/ofwire"
)

// PackedMatch is a Match in a quarter of the memory. Equal matches pack to equal values.
//
// Each field that is set takes a byte for its row in fieldTable, its value and, unless the
// match is exact, its mask. The format is for memory only.
type PackedMatch struct {
	registers  Registers                 // already interned, and slow to rebuild
	rare       unique.Handle[packedRare] // zero if both of its members are empty
	portNumber uint32
	connection bool
	used       uint8 // bytes of inline
	inline     [42]byte
}

// packedRare is what few matches have.
type packedRare struct {
	portName string
	overflow string // replaces inline if the fields don't fit there
}

func (p *PackedMatch) rareValue() packedRare {
	if p.rare == (unique.Handle[packedRare]{}) {
		return packedRare{}
	}
	return p.rare.Value()
}

// packedMask marks the row of a field whose mask follows its value.
const packedMask = 0x80

// Pack packs m, which need not be valid. A prefix of the wrong family becomes an invalid one.
func (m *Match) Pack() PackedMatch {
	p := PackedMatch{portNumber: m.InPort.Number, registers: m.Registers, connection: m.Connection}
	var buffer [maxPackedLen]byte
	n := 0
	for f, v := range m.values {
		switch {
		case f.wide():
			n = len(appendWidePacked(append(buffer[:n], f.index), *f.prefix(m)))
		case f.at.kind != slotPort && f.at.kind != slotRegister:
			n = len(f.appendPacked(buffer[:n], v))
		}
	}
	rare := packedRare{portName: m.InPort.Name}
	if n > len(p.inline) {
		rare.overflow = string(buffer[:n])
	} else {
		p.used = uint8(copy(p.inline[:], buffer[:n]))
	}
	if rare != (packedRare{}) {
		p.rare = unique.Make(rare)
	}
	return p
}

// maxPackedLen has room for all fields with their masks.
const maxPackedLen = 320

func (f *fieldInfo) appendPacked(b []byte, v Masked64) []byte {
	if v.Mask == f.ones() {
		return ofwire.AppendUint(append(b, f.index), v.Value, f.oxm.Len)
	}
	b = ofwire.AppendUint(append(b, f.index|packedMask), v.Value, f.oxm.Len)
	return ofwire.AppendUint(b, v.Mask, f.oxm.Len)
}

// InPort returns Match.InPort without unpacking the rest.
func (p *PackedMatch) InPort() Port { return Port{p.rareValue().portName, p.portNumber} }

// Unpack returns the match.
func (p *PackedMatch) Unpack() (m Match) {
	m.InPort, m.Registers, m.Connection = p.InPort(), p.registers, p.connection
	b := p.inline[:p.used]
	if overflow := p.rareValue().overflow; overflow != "" {
		b = append(make([]byte, 0, maxPackedLen), overflow...)
	}
	for len(b) > 0 {
		f, masked := fieldTable[b[0]&^packedMask], b[0]&packedMask != 0
		if f.wide() {
			*f.prefix(&m), b = unpackWide(b[1:]), b[1+widePackedLen:]
			continue
		}
		size := f.oxm.Len
		v := Masked64{ofwire.Uint(b[1 : 1+size]), f.ones()}
		if b = b[1+size:]; masked {
			v.Mask, b = ofwire.Uint(b[:size]), b[size:]
		}
		f.at.store(&m, v)
	}
	return m
}
