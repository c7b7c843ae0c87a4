package wire

import (
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/ofwire"
)

// Field is a field of a match or a set_field action, as class, number and length
// without mask (OpenFlow 1.3.5, section 7.2.3.2).
type Field = ofwire.Field

// Classes of fields.
const (
	ClassNXM0  = ofwire.ClassNXM0
	ClassNXM1  = ofwire.ClassNXM1
	ClassBasic = ofwire.ClassBasic
)

// Headers from flow's field table. A new field needs no entry here.
var (
	FieldInPort   = flow.FieldInPort.OXM()
	FieldMetadata = flow.FieldMetadata.OXM()
	FieldEthDst   = flow.FieldEthDst.OXM()
	FieldEthSrc   = flow.FieldEthSrc.OXM()
	FieldEthType  = flow.FieldEthType.OXM()
	FieldVLANVID  = flow.FieldVLANVID.OXM()
	FieldIPProto  = flow.FieldIPProto.OXM()
	FieldIPv4Src  = flow.FieldIPSrc.OXM()
	FieldIPv4Dst  = flow.FieldIPDst.OXM()
	FieldTCPSrc   = flow.FieldTCPSrc.OXM()
	FieldTCPDst   = flow.FieldTCPDst.OXM()
	FieldUDPSrc   = flow.FieldUDPSrc.OXM()
	FieldUDPDst   = flow.FieldUDPDst.OXM()
	FieldSCTPSrc  = flow.FieldSCTPSrc.OXM()
	FieldSCTPDst  = flow.FieldSCTPDst.OXM()
	FieldICMPType = flow.FieldICMPType.OXM()
	FieldICMPCode = flow.FieldICMPCode.OXM()
	FieldARPOp    = flow.FieldARPOp.OXM()
	FieldARPSPA   = flow.FieldARPSPA.OXM()
	FieldARPTPA   = flow.FieldARPTPA.OXM()
	FieldARPSHA   = flow.FieldARPSHA.OXM()
	FieldARPTHA   = flow.FieldARPTHA.OXM()
	FieldTunnelID = flow.FieldTunID.OXM()

	FieldTunIPv4Dst = flow.FieldTunDst.OXM()
	FieldFragment   = flow.FieldFragment.OXM()
	FieldTCPFlags   = flow.FieldTCPFlags.OXM()
	FieldConjID     = flow.FieldConjID.OXM()
	FieldCTState    = flow.FieldCTState.OXM()

	// Of the first packet of a connection.
	FieldCTIPProto = flow.FieldCTIPProto.OXM()
	FieldCTIPv4Src = flow.FieldCTIPSrc.OXM()
	FieldCTIPv4Dst = flow.FieldCTIPDst.OXM()
	FieldCTTPSrc   = flow.FieldCTTPSrc.OXM()
	FieldCTTPDst   = flow.FieldCTTPDst.OXM()

	// FieldCTZone is where ct may take its zone from.
	FieldCTZone = flow.FieldCTZone.OXM()
)

// ActionFields are the fields that move and load name. They do so by Nicira's numbers, as the
// original sends them and Open vSwitch writes them back.
var ActionFields = flow.NXMHeaders()

// FieldRegister is register n of a packet.
func FieldRegister(n int) Field { return Field{Class: ClassNXM1, Number: uint8(n), Len: 4} }

// VLANPresent is the bit of VLAN_VID that says that there is a tag.
const VLANPresent uint16 = 0x1000
