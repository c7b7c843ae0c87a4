package wire

import (
	"fmt"

	"kvnet/southbound/flow"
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
	ClassBasic uint16 = 0x8000

	classExperimenter uint16 = 0xffff
)

// onfTCPFlags is the number of FieldTCPFlags among the fields of ONF, by which Open vSwitch
// reports it.
const onfTCPFlags = 42

// The fields that flow can say.
var (
	FieldInPort   = Field{ClassBasic, 0, 4}
	FieldMetadata = Field{ClassBasic, 2, 8}
	FieldEthDst   = Field{ClassBasic, 3, 6}
	FieldEthSrc   = Field{ClassBasic, 4, 6}
	FieldEthType  = Field{ClassBasic, 5, 2}
	FieldVLANVID  = Field{ClassBasic, 6, 2}
	FieldIPProto  = Field{ClassBasic, 10, 1}
	FieldIPv4Src  = Field{ClassBasic, 11, 4}
	FieldIPv4Dst  = Field{ClassBasic, 12, 4}
	FieldTCPSrc   = Field{ClassBasic, 13, 2}
	FieldTCPDst   = Field{ClassBasic, 14, 2}
	FieldUDPSrc   = Field{ClassBasic, 15, 2}
	FieldUDPDst   = Field{ClassBasic, 16, 2}
	FieldSCTPSrc  = Field{ClassBasic, 17, 2}
	FieldSCTPDst  = Field{ClassBasic, 18, 2}
	FieldICMPType = Field{ClassBasic, 19, 1}
	FieldICMPCode = Field{ClassBasic, 20, 1}
	FieldARPOp    = Field{ClassBasic, 21, 2}
	FieldARPSPA   = Field{ClassBasic, 22, 4}
	FieldARPTPA   = Field{ClassBasic, 23, 4}
	FieldARPSHA   = Field{ClassBasic, 24, 6}
	FieldARPTHA   = Field{ClassBasic, 25, 6}
	FieldTunnelID = Field{ClassBasic, 38, 8}

	FieldTunIPv4Dst = Field{ClassNXM1, 32, 4}
	FieldFragment   = Field{ClassNXM1, 26, 1}
	FieldTCPFlags   = Field{ClassNXM1, 34, 2}
	FieldConjID     = Field{ClassNXM1, 37, 4}
	FieldCTState    = Field{ClassNXM1, 105, 4}

	// Of the first packet of a connection.
	FieldCTIPProto = Field{ClassNXM1, 119, 1}
	FieldCTIPv4Src = Field{ClassNXM1, 120, 4}
	FieldCTIPv4Dst = Field{ClassNXM1, 121, 4}
	FieldCTTPSrc   = Field{ClassNXM1, 124, 2}
	FieldCTTPDst   = Field{ClassNXM1, 125, 2}

	// FieldCTZone is where ct may take its zone from.
	FieldCTZone = Field{ClassNXM1, 106, 2}
)

// ActionFields are the fields that move and load name. They do so by Nicira's numbers, as the
// original sends them and Open vSwitch writes them back.
var ActionFields = map[flow.Field]Field{
	flow.FieldInPort:   {ClassNXM0, 0, 2},
	flow.FieldEthDst:   {ClassNXM0, 1, 6},
	flow.FieldEthSrc:   {ClassNXM0, 2, 6},
	flow.FieldIPSrc:    {ClassNXM0, 7, 4},
	flow.FieldIPDst:    {ClassNXM0, 8, 4},
	flow.FieldTCPSrc:   {ClassNXM0, 9, 2},
	flow.FieldTCPDst:   {ClassNXM0, 10, 2},
	flow.FieldUDPSrc:   {ClassNXM0, 11, 2},
	flow.FieldUDPDst:   {ClassNXM0, 12, 2},
	flow.FieldICMPType: {ClassNXM0, 13, 1},
	flow.FieldARPSPA:   {ClassNXM0, 16, 4},
	flow.FieldARPTPA:   {ClassNXM0, 17, 4},
	flow.FieldARPSHA:   {ClassNXM1, 17, 6},
	flow.FieldARPTHA:   {ClassNXM1, 18, 6},
	flow.FieldIPTTL:    {ClassNXM1, 29, 1},
	flow.FieldCTIPSrc:  FieldCTIPv4Src,
	flow.FieldCTTPSrc:  FieldCTTPSrc,
	flow.FieldReg0:     FieldRegister(0),
	flow.FieldReg1:     FieldRegister(1),
	flow.FieldReg2:     FieldRegister(2),
	flow.FieldReg3:     FieldRegister(3),
	flow.FieldReg4:     FieldRegister(4),
	flow.FieldReg5:     FieldRegister(5),
	flow.FieldReg6:     FieldRegister(6),
	flow.FieldReg7:     FieldRegister(7),
}

// FieldRegister is register n of a packet.
func FieldRegister(n int) Field { return Field{ClassNXM1, uint8(n), 4} }

// namesByHeader are the names of ActionFields by their headers.
var namesByHeader = func() map[uint32]flow.Field {
	names := map[uint32]flow.Field{}
	for name, f := range ActionFields {
		names[f.Header()] = name
	}
	return names
}()

// actionField is the field that an action names by this header. It has no length if there is
// none.
func actionField(header uint32) (flow.Field, Field) {
	name := namesByHeader[header]
	return name, ActionFields[name]
}

// VLANPresent is the bit of VLAN_VID that says that there is a tag.
const VLANPresent uint16 = 0x1000

// Header is the header of f without mask, as actions name a field.
func (f Field) Header() uint32 {
	return uint32(f.Class)<<16 | uint32(f.Number)<<9 | uint32(f.Len)
}

// String writes f for an error message.
func (f Field) String() string {
	return fmt.Sprintf("field %d of class 0x%04x with %d bytes", f.Number, f.Class, f.Len)
}

// oxm is one field with its value, and its mask if it has one.
type oxm struct {
	field       Field
	value, mask []byte
}

// oxm reads one field. Value and mask alias the input.
func (r *reader) oxm() oxm {
	class, num, n := r.u16(), r.u8(), r.u8()
	o := oxm{field: Field{class, num >> 1, n}}
	if class == classExperimenter {
		if e := r.u32(); r.err == nil && (e != ExperimenterONF || num>>1 != onfTCPFlags || n < 4) {
			r.fail("field %d of experimenter 0x%08x with %d bytes", num>>1, e, n)
			return o
		}
		n -= 4
		o.field = Field{FieldTCPFlags.Class, FieldTCPFlags.Number, n}
	}
	if num&1 == 0 {
		o.value = r.take(int(n))
		return o
	}
	if n%2 != 0 {
		r.fail("masked field of %d bytes: %w", n, ErrLength)
		return o
	}
	o.field.Len = n / 2
	o.value, o.mask = r.take(int(n/2)), r.take(int(n/2))
	return o
}

// uint is the value as a number.
func number(b []byte) uint64 {
	var n uint64
	for _, x := range b {
		n = n<<8 | uint64(x)
	}
	return n
}
