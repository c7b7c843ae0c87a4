package wire

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// match reads a match with its header and padding. err is set if the match is well
// formed but uses something that flow can't say.
func (r *reader) match() (m flow.Match, err error) {
	raw := r.matchBytes()
	if r.err != nil {
		return m, r.err
	}
	return DecodeMatch(raw)
}

// matchBytes takes a match with its header and padding.
func (r *reader) matchBytes() []byte {
	all := r.b
	typ, n := r.u16(), int(r.u16())
	if r.err == nil && (typ != 1 || n < 4) {
		r.fail("match of type %d with %d bytes: %w", typ, n, ErrLength)
	}
	r.skip(n - 4 + pad8(n))
	if r.err != nil {
		return nil
	}
	return all[:n+pad8(n)]
}

// DecodeMatch decodes a match with its header and padding, and nothing else.
func DecodeMatch(b []byte) (m flow.Match, err error) {
	err = DecodeMatchInto(&m, b)
	return m, err
}

// DecodeMatchInto is DecodeMatch for those who decode many matches: it allocates
// nothing. After an error m is empty.
func DecodeMatchInto(m *flow.Match, b []byte) error {
	*m = flow.Match{}
	r := reader{b: b}
	raw := r.matchBytes()
	switch {
	case r.err != nil:
		return r.err
	case len(r.b) > 0:
		return fmt.Errorf("%d bytes after the match: %w", len(r.b), ErrLength)
	}
	err := decodeFields(&reader{b: raw[4:binary.BigEndian.Uint16(raw[2:])]}, m)
	if err != nil {
		*m = flow.Match{}
	}
	return err
}

func decodeFields(r *reader, m *flow.Match) error {
	seen := make([]Field, 0, 24)
	for r.more() {
		o := r.oxm()
		if r.err != nil {
			break
		}
		if slices.Contains(seen, o.field) {
			return fmt.Errorf("%v is there twice", o.field)
		}
		seen = append(seen, o.field)
		if err := decodeField(m, o); err != nil {
			return err
		}
	}
	if r.err != nil {
		return r.err
	}
	if m.Connection && slices.ContainsFunc(seen, func(f Field) bool { return fieldDecoders[f].packet }) {
		return fmt.Errorf("addresses or ports of the packet beside those of its connection")
	}
	return m.Validate()
}

// decodeField puts one field into m. A value that flow writes as "any" is an
// error, so that a match that is decoded means what the switch means.
func decodeField(m *flow.Match, o oxm) error {
	if n := int(o.field.Number); n < 8 && o.field == FieldRegister(n) {
		v, mask, ok := masked(o)
		if !ok {
			return fmt.Errorf("register %d with value %x/%x", n, o.value, o.mask)
		}
		m.Registers = m.Registers.And(n, uint32(v), uint32(mask))
		return nil
	}
	d, ok := fieldDecoders[o.field]
	if !ok {
		return fmt.Errorf("unknown %v", o.field)
	}
	if o.mask != nil && !d.masked {
		return fmt.Errorf("mask on %v", o.field)
	}
	if d.ethType != 0 && m.EthType != d.ethType {
		return fmt.Errorf("%v with Ethernet type 0x%04x", o.field, m.EthType)
	}
	if d.proto != 0 && m.IPProto != d.proto {
		return fmt.Errorf("%v with IP protocol %d", o.field, m.IPProto)
	}
	m.Connection = m.Connection || d.connection
	if !d.decode(m, o) {
		return fmt.Errorf("%v with value %x/%x", o.field, o.value, o.mask)
	}
	return nil
}

type fieldDecoder struct {
	masked  bool
	ethType uint16
	proto   uint8
	// connection: it is a field of the first packet of a connection. packet: it has a place
	// in flow.Match where one of these may stand.
	connection, packet bool
	decode             func(m *flow.Match, o oxm) bool
}

var fieldDecoders = map[Field]fieldDecoder{
	FieldInPort: {decode: func(m *flow.Match, o oxm) bool {
		m.InPort = flow.NumberedPort(uint32(number(o.value)))
		return !m.InPort.IsZero()
	}},
	FieldMetadata: {masked: true, decode: func(m *flow.Match, o oxm) bool {
		v, mask, ok := masked(o)
		m.Metadata = flow.Masked64{Value: v, Mask: mask}
		return ok
	}},
	FieldEthDst: {decode: func(m *flow.Match, o oxm) bool { m.EthDst = model.MAC(o.value); return !m.EthDst.IsZero() }},
	FieldEthSrc: {decode: func(m *flow.Match, o oxm) bool { m.EthSrc = model.MAC(o.value); return !m.EthSrc.IsZero() }},
	FieldEthType: {decode: func(m *flow.Match, o oxm) bool {
		m.EthType = uint16(number(o.value))
		return m.EthType != 0
	}},
	FieldVLANVID: {decode: func(m *flow.Match, o oxm) bool {
		switch v := uint16(number(o.value)); {
		case v == 0:
			m.VLAN = flow.NoVLAN
		case v&^0xfff == VLANPresent:
			m.VLAN = flow.VLANID(v & 0xfff)
		default:
			return false
		}
		return true
	}},
	FieldIPProto: {packet: true, ethType: flow.EthTypeIPv4, decode: func(m *flow.Match, o oxm) bool {
		m.IPProto = o.value[0]
		return m.IPProto != 0
	}},
	FieldIPv4Src: {packet: true, masked: true, ethType: flow.EthTypeIPv4, decode: prefix(func(m *flow.Match) *netip.Prefix { return &m.IPSrc })},
	FieldIPv4Dst: {packet: true, masked: true, ethType: flow.EthTypeIPv4, decode: prefix(func(m *flow.Match) *netip.Prefix { return &m.IPDst })},
	FieldARPSPA:  {masked: true, ethType: flow.EthTypeARP, decode: prefix(func(m *flow.Match) *netip.Prefix { return &m.ARPSPA })},
	FieldARPTPA:  {masked: true, ethType: flow.EthTypeARP, decode: prefix(func(m *flow.Match) *netip.Prefix { return &m.ARPTPA })},
	FieldTCPSrc:  {packet: true, masked: true, proto: flow.ProtoTCP, decode: tpSrc},
	FieldTCPDst:  {packet: true, masked: true, proto: flow.ProtoTCP, decode: tpDst},
	FieldUDPSrc:  {packet: true, masked: true, proto: flow.ProtoUDP, decode: tpSrc},
	FieldUDPDst:  {packet: true, masked: true, proto: flow.ProtoUDP, decode: tpDst},
	FieldSCTPSrc: {packet: true, masked: true, proto: flow.ProtoSCTP, decode: tpSrc},
	FieldSCTPDst: {packet: true, masked: true, proto: flow.ProtoSCTP, decode: tpDst},
	FieldFragment: {masked: true, decode: func(m *flow.Match, o oxm) bool {
		v, mask, _ := masked(o)
		for f, b := range Fragments {
			if b == [2]uint8{uint8(v), uint8(mask)} {
				m.Fragment = f
			}
		}
		return m.Fragment != 0
	}},
	FieldTCPFlags: {masked: true, proto: flow.ProtoTCP, decode: func(m *flow.Match, o oxm) bool {
		v, mask, ok := masked(o)
		m.TCPFlags = flow.Masked16{Value: uint16(v), Mask: uint16(mask)}
		return ok
	}},
	FieldICMPType: {ethType: flow.EthTypeIPv4, proto: flow.ProtoICMP, decode: func(m *flow.Match, o oxm) bool { m.ICMPType = flow.Uint8(o.value[0]); return true }},
	FieldICMPCode: {ethType: flow.EthTypeIPv4, proto: flow.ProtoICMP, decode: func(m *flow.Match, o oxm) bool { m.ICMPCode = flow.Uint8(o.value[0]); return true }},
	FieldARPOp: {ethType: flow.EthTypeARP, decode: func(m *flow.Match, o oxm) bool {
		m.ARPOp = uint16(number(o.value))
		return m.ARPOp != 0
	}},
	FieldTunnelID: {decode: func(m *flow.Match, o oxm) bool { m.TunID = flow.Uint64(number(o.value)); return true }},
	FieldConjID:   {decode: func(m *flow.Match, o oxm) bool { m.ConjID = uint32(number(o.value)); return m.ConjID != 0 }},
	FieldCTState: {masked: true, decode: func(m *flow.Match, o oxm) bool {
		v, mask, ok := masked(o)
		m.CTState = flow.Masked32{Value: uint32(v), Mask: uint32(mask)}
		return ok
	}},
	FieldCTIPProto: {connection: true, decode: func(m *flow.Match, o oxm) bool {
		m.IPProto = o.value[0]
		return m.IPProto != 0
	}},
	FieldCTIPv4Src: {connection: true, masked: true, decode: prefix(func(m *flow.Match) *netip.Prefix { return &m.IPSrc })},
	FieldCTIPv4Dst: {connection: true, masked: true, decode: prefix(func(m *flow.Match) *netip.Prefix { return &m.IPDst })},
	FieldCTTPSrc:   {connection: true, masked: true, decode: tpSrc},
	FieldCTTPDst:   {connection: true, masked: true, decode: tpDst},
}

// Fragments are the values of FieldFragment with their masks. Its bit 0 says that the packet
// is a fragment, bit 1 that it is a later one.
var Fragments = map[flow.Fragment][2]uint8{
	flow.FragmentNo: {0, 0xff}, flow.FragmentYes: {1, 1}, flow.FragmentFirst: {1, 0xff}, flow.FragmentLater: {3, 0xff}, flow.FragmentNotLater: {0, 2},
}

// masked gives value and mask; ok is false if the mask is empty or the value has
// bits outside it.
func masked(o oxm) (value, mask uint64, ok bool) {
	value, mask = number(o.value), ^uint64(0)>>(64-8*len(o.value))
	if o.mask != nil {
		mask = number(o.mask)
	}
	return value, mask, mask != 0 && value&^mask == 0
}

func prefix(field func(*flow.Match) *netip.Prefix) func(*flow.Match, oxm) bool {
	return func(m *flow.Match, o oxm) bool {
		_, mask, ok := masked(o)
		ones := bits.LeadingZeros32(^uint32(mask))
		if !ok || uint32(mask) != ^uint32(0)<<(32-ones) {
			return false
		}
		*field(m) = netip.PrefixFrom(netip.AddrFrom4([4]byte(o.value)), ones)
		return true
	}
}

func tpSrc(m *flow.Match, o oxm) bool {
	v, mask, ok := masked(o)
	m.TPSrc = flow.PortMask{Value: uint16(v), Mask: uint16(mask)}
	return ok
}

func tpDst(m *flow.Match, o oxm) bool {
	v, mask, ok := masked(o)
	m.TPDst = flow.PortMask{Value: uint16(v), Mask: uint16(mask)}
	return ok
}
