package trace

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
)

var registers = []flow.Field{flow.FieldReg0, flow.FieldReg1, flow.FieldReg2, flow.FieldReg3, flow.FieldReg4, flow.FieldReg5, flow.FieldReg6, flow.FieldReg7}

// get reads a field that a move can copy.
func (c *cursor) get(f flow.Field) uint64 {
	switch f {
	case flow.FieldEthSrc:
		return number(c.EthSrc[:])
	case flow.FieldEthDst:
		return number(c.EthDst[:])
	case flow.FieldIPSrc:
		return number(c.Src.AsSlice())
	case flow.FieldIPDst:
		return number(c.Dst.AsSlice())
	case flow.FieldTCPSrc, flow.FieldUDPSrc:
		return uint64(c.SrcPort)
	case flow.FieldTCPDst, flow.FieldUDPDst:
		return uint64(c.DstPort)
	case flow.FieldCTIPSrc:
		return number(c.ct.original.src.Addr().AsSlice())
	case flow.FieldCTTPSrc:
		return uint64(c.ct.original.src.Port())
	}
	if i := slices.Index(registers, f); i >= 0 {
		return uint64(c.registers[i])
	}
	return 0
}

// set writes a field. It passes over those that no rule matches in an IPv4 packet.
func (c *cursor) set(f flow.Field, v uint64) {
	b := binary.BigEndian.AppendUint64(nil, v)
	mac, ip := model.MAC(b[2:]), netip.AddrFrom4([4]byte(b[4:]))
	switch f {
	case flow.FieldEthSrc:
		c.EthSrc = mac
	case flow.FieldEthDst:
		c.EthDst = mac
	case flow.FieldVLANVID:
		c.VLAN = uint16(v)
	case flow.FieldIPSrc:
		c.Src = ip
	case flow.FieldIPDst:
		c.Dst = ip
	case flow.FieldTCPSrc, flow.FieldUDPSrc:
		c.SrcPort = uint16(v)
	case flow.FieldTCPDst, flow.FieldUDPDst:
		c.DstPort = uint16(v)
	case flow.FieldICMPType:
		c.ICMPType = uint8(v)
	case flow.FieldTunID:
		c.TunID = v
	case flow.FieldTunDst:
		c.TunDst = ip
	case flow.FieldMetadata:
		c.metadata = v
	case flow.FieldInPort:
		c.in, _ = c.bridge.Port(flow.NumberedPort(uint32(v)))
	default:
		if i := slices.Index(registers, f); i >= 0 {
			c.registers[i] = uint32(v)
		}
	}
}

func (c *cursor) move(m flow.Move) {
	v := c.get(m.From)
	if m.Bits != 0 {
		mask := uint64(1)<<m.Bits - 1
		v = c.get(m.To)&^(mask<<m.ToBit) | (v>>m.FromBit&mask)<<m.ToBit
	}
	c.set(m.To, v)
}

func number(b []byte) (v uint64) {
	for _, x := range b {
		v = v<<8 | uint64(x)
	}
	return v
}
