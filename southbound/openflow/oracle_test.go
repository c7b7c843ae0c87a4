package openflow

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"

	ofp "github.com/contiv/libOpenflow/openflow13"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/ofwire"
)

// This file encodes rules with libOpenflow, for comparison with what Encoder makes.
// What is mended here of the library:
//
//   - FlowMod writes out_port in the place of out_group, so that a delete with a
//     filter deletes nothing or everything: libraryFlowMod writes both.
//   - FlowMod leaves the instructions of a delete out of the length of the header
//     but sends them all the same, which the switch reads as the next message:
//     deletes are built without them.

// libraryRule is EncodeRule by the library.
func libraryRule(r flow.Rule) (EncodedRule, error) {
	e := EncodedRule{Table: r.Table, Priority: r.Priority}
	var err error
	if e.Match, err = marshal("match", encodeMatch(r.Match)); err != nil {
		return EncodedRule{}, err
	}
	e.Instructions, err = encodeInstructions(r, flowModFixedLen+len(e.Match))
	return e, err
}

// libraryAddFlow is AddFlow by the library, and libraryBundleAdd puts it into a
// bundle.
func libraryAddFlow(e EncodedRule, cookie uint64) Message {
	f := ofp.NewFlowMod()
	f.Command, f.TableId, f.Priority, f.Cookie = ofp.FC_ADD, e.Table, e.Priority, cookie
	f.Flags = ofp.FF_SEND_FLOW_REM
	return must(libraryFlowMod(f, e.Match, e.Instructions))
}

func libraryDeleteFlows(table uint8, cookie, mask uint64) Message {
	f := ofp.NewFlowMod()
	f.Command, f.TableId, f.Priority, f.Cookie, f.CookieMask = ofp.FC_DELETE, table, 0, cookie, mask
	return must(libraryFlowMod(f, emptyMatch, nil))
}

func libraryDeleteStrict(e EncodedRule) Message {
	f := ofp.NewFlowMod()
	f.Command, f.TableId, f.Priority = ofp.FC_DELETE_STRICT, e.Table, e.Priority
	return must(libraryFlowMod(f, e.Match, nil))
}

// encodeMatch encodes m, which is valid and has its port's number. Fields come in
// the order of their numbers, which has each after its prerequisites.
func encodeMatch(m flow.Match) *ofp.Match {
	out := ofp.NewMatch()
	add := func(set bool, f ofwire.Field, v, mask value) {
		if set {
			out.AddField(field(f, v, mask))
		}
	}
	add(!m.InPort.IsZero(), flow.FieldInPort.OXM(), u32(m.InPort.Number), nil)
	add(m.Metadata.Mask != 0, flow.FieldMetadata.OXM(), u64(m.Metadata.Value), maskUnlessFull(u64(m.Metadata.Mask)))
	add(!m.EthDst.IsZero(), flow.FieldEthDst.OXM(), m.EthDst[:], nil)
	add(!m.EthSrc.IsZero(), flow.FieldEthSrc.OXM(), m.EthSrc[:], nil)
	add(m.EthType != 0, flow.FieldEthType.OXM(), u16(m.EthType), nil)
	if id, ok := m.VLAN.ID(); ok {
		add(true, flow.FieldVLANVID.OXM(), u16(vlanPresent|id), nil)
	} else {
		add(m.VLAN == flow.NoVLAN, flow.FieldVLANVID.OXM(), u16(0), nil)
	}
	whole := m
	if m.Connection {
		m.IPProto, m.IPSrc, m.IPDst, m.TPSrc, m.TPDst = 0, netip.Prefix{}, netip.Prefix{}, flow.PortMask{}, flow.PortMask{}
	}
	add(m.IPProto != 0, flow.FieldIPProto.OXM(), u8(m.IPProto), nil)
	addPrefix(out, flow.FieldIPSrc.OXM(), m.IPSrc)
	addPrefix(out, flow.FieldIPDst.OXM(), m.IPDst)
	add(m.IPTTL.Set, flow.FieldIPTTL.OXM(), u8(m.IPTTL.Value), nil)
	if src, dst, ok := portFields(m.IPProto); ok {
		add(m.TPSrc.Mask != 0, src, u16(m.TPSrc.Value), maskUnlessFull(u16(m.TPSrc.Mask)))
		add(m.TPDst.Mask != 0, dst, u16(m.TPDst.Value), maskUnlessFull(u16(m.TPDst.Mask)))
	}
	add(m.ICMPType.Set, flow.FieldICMPType.OXM(), u8(m.ICMPType.Value), nil)
	add(m.ICMPCode.Set, flow.FieldICMPCode.OXM(), u8(m.ICMPCode.Value), nil)
	add(m.ARPOp != 0, flow.FieldARPOp.OXM(), u16(m.ARPOp), nil)
	addPrefix(out, flow.FieldARPSPA.OXM(), m.ARPSPA)
	addPrefix(out, flow.FieldARPTPA.OXM(), m.ARPTPA)
	add(!m.ARPSHA.IsZero(), flow.FieldARPSHA.OXM(), m.ARPSHA[:], nil)
	add(m.TunID.Set, flow.FieldTunID.OXM(), u64(m.TunID.Value), nil)
	for n, r := range m.Registers.All() {
		add(r.Mask != 0, registerField(n), u32(r.Value), maskUnlessFull(u32(r.Mask)))
	}
	add(m.ConjID != 0, flow.FieldConjID.OXM(), u32(m.ConjID), nil)
	add(m.CTState.Mask != 0, flow.FieldCTState.OXM(), u32(m.CTState.Value), maskUnlessFull(u32(m.CTState.Mask)))
	fragment := fragments[m.Fragment]
	add(m.Fragment != 0, flow.FieldFragment.OXM(), u8(fragment[0]), maskUnlessFull(u8(fragment[1])))
	add(m.TCPFlags.Mask != 0, flow.FieldTCPFlags.OXM(), u16(m.TCPFlags.Value), maskUnlessFull(u16(m.TCPFlags.Mask)))
	if m.Connection {
		add(whole.IPProto != 0, flow.FieldCTIPProto.OXM(), u8(whole.IPProto), nil)
		addPrefix(out, flow.FieldCTIPSrc.OXM(), whole.IPSrc)
		addPrefix(out, flow.FieldCTIPDst.OXM(), whole.IPDst)
		add(whole.TPSrc.Mask != 0, flow.FieldCTTPSrc.OXM(), u16(whole.TPSrc.Value), maskUnlessFull(u16(whole.TPSrc.Mask)))
		add(whole.TPDst.Mask != 0, flow.FieldCTTPDst.OXM(), u16(whole.TPDst.Value), maskUnlessFull(u16(whole.TPDst.Mask)))
	}
	add(m.PktMark.Mask != 0, flow.FieldPktMark.OXM(), u32(m.PktMark.Value), maskUnlessFull(u32(m.PktMark.Mask)))
	if m.TunSrc.Addr().Is4() {
		addPrefix(out, flow.FieldTunSrc.OXM(), m.TunSrc)
	}
	add(m.CTMark.Mask != 0, flow.FieldCTMark.OXM(), u32(m.CTMark.Value), maskUnlessFull(u32(m.CTMark.Mask)))
	if m.TunSrc.Addr().Is6() {
		out.AddField(field(flow.FieldTunSrc6.OXM(), m.TunSrc.Addr().AsSlice(), maskUnlessFull(value(net.CIDRMask(m.TunSrc.Bits(), 128)))))
	}
	return out
}

// addPrefix adds an address. A whole address goes without mask, as Open vSwitch
// writes it.
func addPrefix(m *ofp.Match, f ofwire.Field, p netip.Prefix) {
	if p.IsValid() {
		m.AddField(field(f, ip4(p.Addr()), maskUnlessFull(u32(^uint32(0)<<(32-p.Bits())))))
	}
}

// maskUnlessFull is mask, or nil if it has all bits set.
func maskUnlessFull(mask value) value {
	for _, b := range mask {
		if b != 0xff {
			return mask
		}
	}
	return nil
}

// encodeInstructions encodes what r does. before is the length of what stands
// before it in a flow-mod.
func encodeInstructions(r flow.Rule, before int) ([]byte, error) {
	var out []byte
	if len(r.Actions) > 0 {
		if m, ok := r.Actions[0].(flow.Meter); ok {
			b, err := marshal("meter", ofp.NewInstrMeter(m.ID))
			if err != nil {
				return nil, err
			}
			out, r.Actions = b, r.Actions[1:]
		}
	}
	if len(r.Actions) > 0 {
		actions, size, err := encodeActions(r.Actions)
		if err != nil {
			return nil, err
		}
		if size += before + instructionLen + 8; size > maxMessage {
			return nil, fmt.Errorf("flow-mod of %d bytes: %w", size, ErrTooLarge)
		}
		apply := ofp.NewInstrApplyActions()
		apply.Actions = actions
		apply.Length = apply.Len()
		b, err := marshal("list of actions", apply)
		if err != nil {
			return nil, err
		}
		out = append(out, b...)
	}
	if r.Goto != 0 {
		b, err := marshal("goto_table", ofp.NewInstrGotoTable(r.Goto))
		if err != nil {
			return nil, err
		}
		out = append(out, b...)
	}
	return out, nil
}

// Offsets in a FLOW_MOD.
const (
	flowModOutPort  = 36
	flowModOutGroup = 40
)

// libraryFlowMod encodes a flow-mod whose match and instructions are encoded already.
func libraryFlowMod(f *ofp.FlowMod, match, instructions []byte) (Message, error) {
	size := flowModFixedLen + len(match) + len(instructions)
	if size > maxMessage {
		return Message{}, fmt.Errorf("flow-mod of %d bytes: %w", size, ErrTooLarge)
	}
	fixed, err := marshal("flow-mod", f) // with an empty match, which is cut off
	if err != nil {
		return Message{}, err
	}
	b := make([]byte, 0, size)
	b = append(b, fixed[:flowModFixedLen]...)
	binary.BigEndian.PutUint16(b[2:], uint16(size))
	binary.BigEndian.PutUint32(b[4:], 0)
	binary.BigEndian.PutUint32(b[flowModOutPort:], f.OutPort)
	binary.BigEndian.PutUint32(b[flowModOutGroup:], f.OutGroup)
	b = append(b, match...)
	b = append(b, instructions...)
	return finish("flow-mod", b)
}

// libraryBundleAdd adds m to a bundle. The transaction ids of both messages must be
// equal.
func libraryBundleAdd(xid, id uint32, m Message) ([]byte, error) {
	inner := appendMessage(nil, xid, m)
	add := ofp.NewBundleAdd(&ofp.BundleAdd{BundleID: id, Flags: bundleFlags, Message: value(inner)})
	add.Header.Xid = xid
	return marshal("message of a bundle", add)
}

// portFields are the fields of the ports of a protocol.
func portFields(proto uint8) (src, dst ofwire.Field, ok bool) {
	switch proto {
	case flow.ProtoTCP:
		return flow.FieldTCPSrc.OXM(), flow.FieldTCPDst.OXM(), true
	case flow.ProtoUDP:
		return flow.FieldUDPSrc.OXM(), flow.FieldUDPDst.OXM(), true
	case flow.ProtoSCTP:
		return flow.FieldSCTPSrc.OXM(), flow.FieldSCTPDst.OXM(), true
	}
	return ofwire.Field{}, ofwire.Field{}, false
}

// vlanPresent is the bit of VLAN_VID that says that there is a tag.
const vlanPresent uint16 = 0x1000

// actionFields are the fields that move and load name, by Nicira's numbers.
var actionFields = flow.NXMHeaders()

func registerField(n int) ofwire.Field {
	return ofwire.Field{Class: ofwire.ClassNXM1, Number: uint8(n), Len: 4}
}

// fragments are the values of flow.FieldFragment with their masks. Its bit 0 says that the packet
// is a fragment, bit 1 that it is a later one.
var fragments = func() map[flow.Fragment][2]uint8 {
	all := map[flow.Fragment][2]uint8{}
	for _, f := range []flow.Fragment{flow.FragmentNo, flow.FragmentYes, flow.FragmentFirst, flow.FragmentLater, flow.FragmentNotLater} {
		for _, v := range (&flow.Match{Fragment: f}).Fields {
			all[f] = [2]uint8{uint8(v.Value), uint8(v.Mask)}
		}
	}
	return all
}()
