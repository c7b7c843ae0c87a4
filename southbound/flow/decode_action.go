package flow

import (
	"bytes"
	"errors"
	"net/netip"

	"kvnet/model"
	"kvnet/southbound/internal/ofwire"
)

func decodeOutput(body *ofwire.Reader) Action {
	o := Output{Port: NumberedPort(body.U32()), MaxLen: body.U16()}
	body.Skip(6)
	if o.Port != Controller {
		o.MaxLen = 0
	}
	if o.Port.IsZero() {
		body.Fail("output to port 0")
	}
	return o
}

func decodePushVLAN(body *ofwire.Reader) Action {
	if t := body.U16(); t != EthTypeVLAN {
		body.Fail("push_vlan with Ethernet type 0x%04x", t)
	}
	body.Skip(2)
	return PushVLAN{}
}

func decodeSetField(body *ofwire.Reader) Action {
	o := body.OXM()
	if body.Err != nil {
		return nil
	}
	if pad := body.Rest(); len(pad) >= 8 {
		body.Fail("set_field with %x after its field: %w", pad, ofwire.ErrLength)
	}
	f := fieldsByOXM[o.Field]
	if f == nil || f.write != bySetField || o.Mask != nil {
		body.Fail("set_field of %v, mask %x", o.Field, o.Mask)
		return nil
	}
	switch f.format.kind {
	case kindMAC:
		return SetMAC{f.name, model.MAC(o.Value)}
	case kindIP:
		ip, _ := netip.AddrFromSlice(o.Value)
		return SetIP{f.name, ip}
	}
	v := ofwire.Uint(o.Value)
	if f.setBits != 0 && v&^f.max != f.setBits {
		body.Fail("set_field of %s to 0x%04x", f.name, v)
	}
	return SetUint{f.name, v &^ f.setBits}
}

func decodeMove(body *ofwire.Reader) Action {
	bits, fromBit, toBit := int(body.U16()), int(body.U16()), int(body.U16())
	from, src := actionField(body.U32())
	to, dst := actionField(body.U32())
	if bits == 0 || fromBit+bits > 8*int(src.Len) || toBit+bits > 8*int(dst.Len) {
		body.Fail("move of %d bits from %v, bit %d, to %v, bit %d", bits, src, fromBit, dst, toBit)
	}
	if src.Len == dst.Len && bits == 8*int(src.Len) {
		bits = 0 // whole fields
	}
	return Move{From: from, To: to, Bits: uint8(bits), FromBit: uint8(fromBit), ToBit: uint8(toBit)}
}

func decodeLoad(body *ofwire.Reader) Action {
	ofsBits := body.U16()
	name, dst := actionField(body.U32())
	value := body.U64()
	if bits := 8 * uint16(dst.Len); bits == 0 || ofsBits != bits-1 || value>>bits != 0 {
		body.Fail("load of 0x%x into %v, bits 0x%x", value, dst, ofsBits)
	}
	if name == FieldEthDst { // as in the rules that LearnNeighbour adds
		return SetMAC{name, model.MAC(be.AppendUint64(nil, value)[2:])}
	}
	return Load{Field: name, Value: value}
}

func decodeClone(body *ofwire.Reader) Action {
	body.Skip(6)
	actions, err := DecodeActions(body.Rest())
	c, tooMany := CloneOf(actions)
	if err = errors.Join(err, tooMany); err != nil {
		body.Fail("clone: %w", err)
	}
	return c
}

func decodeResubmit(body *ofwire.Reader) Action {
	port, table := body.U16(), body.U8()
	body.Skip(3)
	from := shortPort(port)
	if port != ofwire.SamePort && !isShortInput(from) || table > 254 {
		body.Fail("resubmission as from port 0x%04x to table %d", port, table)
	}
	if port == ofwire.SamePort {
		return Resubmit{Table: table}
	}
	return ResubmitFrom{Port: from, Table: table}
}

// decodeConjunction reads a dimension that is counted from 0.
func decodeConjunction(body *ofwire.Reader) Action {
	dimension, of, id := body.U8(), body.U8(), body.U32()
	if dimension >= of || of < 2 || of > 64 || id == 0 {
		body.Fail("conjunction %d, dimension %d of %d", id, dimension, of)
	}
	return Conjunction{ID: id, Dimension: dimension + 1, Of: of}
}

func decodeCT(body *ofwire.Reader) Action {
	flags, zoneSrc, zone, table := body.U16(), body.U32(), body.U16(), body.U8()
	body.Skip(3)
	alg := body.U16()
	helper := helperByPort(alg)
	same := zoneSrc == FieldCTZone.OXM().Header() && zone == ofwire.WholeZone
	if flags&^(ofwire.CTCommit|ofwire.CTForce) != 0 || zoneSrc != 0 && !same || alg != 0 && helper == "" || table == 0 {
		body.Fail("ct with flags 0x%x, zone of field 0x%x, helper %d, table %d", flags, zoneSrc, alg, table)
	}
	ct := CT{Commit: flags&ofwire.CTCommit != 0, Force: flags&ofwire.CTForce != 0, Zone: zone, Helper: helper}
	if same {
		ct.Zone, ct.SameZone = 0, true
	}
	if table != ofwire.CTNoTable {
		ct.Table = table
	}
	for body.More() {
		typ, n := body.U16(), int(body.U16())
		nested := body.Sub(n - 4)
		if err := ct.decodeNested(typ, nested); err != nil {
			body.Fail("ct: %w", err)
		}
	}
	return ct
}

// decodeNested reads an action inside ct: at most one nat, then at most one move each to ct_mark and ct_label.
func (a *CT) decodeNested(typ uint16, r *ofwire.Reader) error {
	vendor, sub := r.U32(), r.U16()
	known := typ == ofwire.ActionExperimenter && vendor == ofwire.ExperimenterNicira
	switch {
	case known && sub == ofwire.NiciraNAT && a.NAT.Kind == NATNone && len(a.nestedMoves()) == 0:
		a.NAT = decodeNAT(r)
	case known && sub == ofwire.NiciraMove:
		m, _ := decodeMove(r).(Move)
		if !a.addNestedMove(m) || !m.From.isRegister() || r.More() {
			r.Fail("a move that is not from a register to ct_mark or ct_label")
		}
	default:
		r.Fail("something else in it than one nat and moves to ct_mark and ct_label")
	}
	return r.Err
}

func decodeNAT(r *ofwire.Reader) NAT {
	r.Skip(2)
	flags, present := r.U16(), r.U16()
	var n NAT
	switch flags {
	case 0:
		n.Kind = NATKnown
	case ofwire.NATFlagSrc:
		n.Kind = NATSource
	case ofwire.NATFlagDst:
		n.Kind = NATDestination
	default:
		r.Fail("nat with flags 0x%x", flags)
	}
	size, low, high := 4, ofwire.NATIPv4Min, ofwire.NATIPv4Max
	if present&ofwire.NATIPv6Min != 0 {
		size, low, high = 16, ofwire.NATIPv6Min, ofwire.NATIPv6Max
	}
	if present&^(low|high|ofwire.NATPortMin|ofwire.NATPortMax) != 0 {
		r.Fail("nat with ranges 0x%x", present)
	}
	if present&low != 0 {
		n.IPMin, _ = netip.AddrFromSlice(r.Take(size))
	}
	if present&high != 0 {
		n.IPMax, _ = netip.AddrFromSlice(r.Take(size))
	}
	if present&ofwire.NATPortMin != 0 {
		n.PortMin = r.U16()
	}
	if present&ofwire.NATPortMax != 0 {
		n.PortMax = r.U16()
	}
	// A range that has a beginning only is one address or port (ovs-ofctl sends it
	// so); what both ends say is the same rule.
	if present&low != 0 && present&high == 0 {
		n.IPMax = n.IPMin
	}
	if present&ofwire.NATPortMin != 0 && present&ofwire.NATPortMax == 0 {
		n.PortMax = n.PortMin
	}
	if present&ofwire.NATPortMin != 0 && n.PortMin == 0 || present&ofwire.NATPortMax != 0 && n.PortMax == 0 {
		r.Fail("nat with a range that starts or ends at port 0")
	}
	if pad := r.Rest(); len(pad) >= 8 || len(bytes.Trim(pad, "\x00")) > 0 {
		r.Fail("nat with %x after its ranges", pad)
	}
	return n
}
