package flow

import (
	"math/bits"
	"strings"
)

// fieldKind is the form of a field's value.
type fieldKind uint8

const (
	kindMAC fieldKind = iota + 1
	kindIPv4
	kindUint
)

// fieldInfo is what the text and the checks need to know of a Field.
type fieldInfo struct {
	kind fieldKind
	nxm  string // the name in move and load; empty: the field is in neither
	hex  bool   // ovs-ofctl writes the value in hexadecimal
	load bool   // Load writes it, and no set_field
	read bool   // no action writes it
	max  uint64 // of kindUint
}

// size is the number of bits of a field that has a name in move.
func (i fieldInfo) size() int {
	switch i.kind {
	case kindMAC:
		return 48
	case kindIPv4:
		return 32
	}
	return bits.Len64(i.max)
}

// register is the fieldInfo of a register.
func register(f Field) fieldInfo {
	return fieldInfo{kind: kindUint, nxm: "NXM_NX_" + strings.ToUpper(string(f)), load: true, max: 1<<32 - 1}
}

var fields = map[Field]fieldInfo{
	FieldEthSrc:   {kind: kindMAC, nxm: "NXM_OF_ETH_SRC"},
	FieldEthDst:   {kind: kindMAC, nxm: "NXM_OF_ETH_DST"},
	FieldARPSHA:   {kind: kindMAC, nxm: "NXM_NX_ARP_SHA"},
	FieldARPTHA:   {kind: kindMAC, nxm: "NXM_NX_ARP_THA"},
	FieldIPSrc:    {kind: kindIPv4, nxm: "NXM_OF_IP_SRC"},
	FieldIPDst:    {kind: kindIPv4, nxm: "NXM_OF_IP_DST"},
	FieldARPSPA:   {kind: kindIPv4, nxm: "NXM_OF_ARP_SPA"},
	FieldARPTPA:   {kind: kindIPv4, nxm: "NXM_OF_ARP_TPA"},
	FieldTunDst:   {kind: kindIPv4},
	FieldARPOp:    {kind: kindUint, max: 0xff},
	FieldTunID:    {kind: kindUint, hex: true, max: 1<<64 - 1},
	FieldVLANVID:  {kind: kindUint, max: 0xfff},
	FieldMetadata: {kind: kindUint, hex: true, max: 1<<64 - 1},
	FieldTCPSrc:   {kind: kindUint, nxm: "NXM_OF_TCP_SRC", max: 0xffff},
	FieldTCPDst:   {kind: kindUint, nxm: "NXM_OF_TCP_DST", max: 0xffff},
	FieldUDPSrc:   {kind: kindUint, nxm: "NXM_OF_UDP_SRC", max: 0xffff},
	FieldUDPDst:   {kind: kindUint, nxm: "NXM_OF_UDP_DST", max: 0xffff},
	FieldCTIPSrc:  {kind: kindIPv4, nxm: "NXM_NX_CT_NW_SRC", read: true},
	FieldCTTPSrc:  {kind: kindUint, nxm: "NXM_NX_CT_TP_SRC", max: 0xffff, read: true},
	FieldIPTTL:    {kind: kindUint, nxm: "NXM_NX_IP_TTL", load: true, max: 0xff},
	FieldICMPType: {kind: kindUint, nxm: "NXM_OF_ICMP_TYPE", load: true, max: 0xff},
	FieldInPort:   {kind: kindUint, nxm: "NXM_OF_IN_PORT", load: true, max: 0xffff},
	FieldReg0:     register(FieldReg0), FieldReg1: register(FieldReg1), FieldReg2: register(FieldReg2), FieldReg3: register(FieldReg3),
	FieldReg4: register(FieldReg4), FieldReg5: register(FieldReg5), FieldReg6: register(FieldReg6), FieldReg7: register(FieldReg7),
}

// fieldByNXM finds a field by its name in move and load.
func fieldByNXM(name string) (Field, bool) {
	for f, info := range fields {
		if info.nxm != "" && info.nxm == name {
			return f, true
		}
	}
	return "", false
}
