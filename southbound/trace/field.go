package trace

import (
	"encoding/binary"
	"maps"
	"net/netip"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/ofwire"
)

// Get implements flow.Headers. A field that was never written is 0.
func (c *cursor) Get(f flow.Field) uint64 {
	switch f {
	case flow.FieldEthSrc:
		return ofwire.Uint(c.EthSrc[:])
	case flow.FieldEthDst:
		return ofwire.Uint(c.EthDst[:])
	case flow.FieldIPSrc:
		return ofwire.Uint(c.Src.AsSlice())
	case flow.FieldIPDst:
		return ofwire.Uint(c.Dst.AsSlice())
	case flow.FieldTCPSrc, flow.FieldUDPSrc, flow.FieldSCTPSrc:
		return uint64(c.SrcPort)
	case flow.FieldTCPDst, flow.FieldUDPDst, flow.FieldSCTPDst:
		return uint64(c.DstPort)
	case flow.FieldCTIPSrc:
		return ofwire.Uint(c.ct.original.src.Addr().AsSlice())
	case flow.FieldCTTPSrc:
		return uint64(c.ct.original.src.Port())
	case flow.FieldCTIPDst:
		return ofwire.Uint(c.ct.original.dst.Addr().AsSlice())
	case flow.FieldCTTPDst:
		return uint64(c.ct.original.dst.Port())
	case flow.FieldCTIPProto:
		return uint64(c.ct.original.protocol)
	case flow.FieldCTState:
		return uint64(c.ct.state)
	case flow.FieldEthType:
		return uint64(flow.EthTypeIPv4)
	case flow.FieldVLANVID, flow.FieldVLANTCI:
		if c.VLAN == 0 {
			return 0
		}
		return uint64(flow.VLANID(c.VLAN))
	case flow.FieldIPProto:
		return uint64(c.Protocol)
	case flow.FieldIPTTL:
		return uint64(c.TTL)
	case flow.FieldTCPFlags:
		return uint64(c.TCPFlags)
	case flow.FieldICMPType:
		return uint64(c.ICMPType)
	case flow.FieldTunID:
		return c.TunID
	case flow.FieldTunSrc:
		return ofwire.Uint(c.TunSrc.AsSlice())
	case flow.FieldPktMark:
		return uint64(c.PktMark)
	case flow.FieldCTMark:
		return uint64(c.ct.mark)
	}
	return c.other[f]
}

// Set implements flow.Headers.
func (c *cursor) Set(f flow.Field, v uint64) {
	b := binary.BigEndian.AppendUint64(nil, v)
	mac, ip := model.MAC(b[2:]), netip.AddrFrom4([4]byte(b[4:]))
	switch f {
	case flow.FieldEthSrc:
		c.EthSrc = mac
	case flow.FieldEthDst:
		c.EthDst = mac
	case flow.FieldVLANVID:
		c.VLAN, _ = flow.VLAN(v).ID()
	case flow.FieldIPSrc:
		c.Src = ip
	case flow.FieldIPDst:
		c.Dst = ip
	case flow.FieldTCPSrc, flow.FieldUDPSrc, flow.FieldSCTPSrc:
		c.SrcPort = uint16(v)
	case flow.FieldTCPDst, flow.FieldUDPDst, flow.FieldSCTPDst:
		c.DstPort = uint16(v)
	case flow.FieldIPTTL:
		c.TTL = uint8(v)
	case flow.FieldICMPType:
		c.ICMPType = uint8(v)
	case flow.FieldTunID:
		c.TunID = v
	case flow.FieldTunDst:
		c.TunDst = ip
	case flow.FieldPktMark:
		c.PktMark = uint32(v)
	case flow.FieldInPort:
		c.in, _ = c.bridge.Port(flow.NumberedPort(uint32(v)))
	default:
		other := make(map[flow.Field]uint64, len(c.other)+1)
		maps.Copy(other, c.other)
		other[f] = v
		c.other = other
	}
}
