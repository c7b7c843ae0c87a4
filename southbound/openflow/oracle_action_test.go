package openflow

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"

	ofp "github.com/contiv/libOpenflow/openflow13"

	"kvnet/southbound/flow"
	"kvnet/southbound/internal/ofwire"
)

// encodeActions encodes actions, which are valid and have their ports' numbers.
// size is their length in bytes; the library counts with 16 bits, which overflow.
func encodeActions(actions []flow.Action) (out []ofp.Action, size int, err error) {
	for _, a := range actions {
		e, err := encodeAction(a)
		if err != nil {
			return nil, 0, err
		}
		out = append(out, e)
		size += int(e.Len())
	}
	return out, size, nil
}

func encodeAction(a flow.Action) (ofp.Action, error) {
	switch a := a.(type) {
	case flow.Output:
		if a.Port.Name != "" {
			return nil, fmt.Errorf("port %q has no number", a.Port.Name)
		}
		out := ofp.NewActionOutput(a.Port.Number)
		out.MaxLen = a.MaxLen
		return out, nil
	case flow.ToGroup:
		return ofp.NewActionGroup(a.ID), nil
	case flow.SetMAC:
		return setField(a.Field, value(a.MAC[:]))
	case flow.SetIP:
		return setField(a.Field, a.IP.AsSlice())
	case flow.SetUint:
		return encodeSetUint(a)
	case flow.Move:
		from, to := actionFields[a.From], actionFields[a.To]
		bits := cmp.Or(uint16(a.Bits), 8*uint16(from.Len))
		src, dst := field(from, nil, nil), field(to, nil, nil)
		return ofp.NewNXActionRegMove(bits, uint16(a.FromBit), uint16(a.ToBit), &src, &dst), nil
	case flow.Load:
		f, ok := actionFields[a.Field]
		if !ok {
			return nil, fmt.Errorf("load into %s isn't known", a.Field)
		}
		dst := field(f, nil, nil)
		return ofp.NewNXActionRegLoad(8*uint16(f.Len)-1, &dst, a.Value), nil
	case flow.PopVLAN:
		return ofp.NewActionPopVlan(), nil
	case flow.PushVLAN:
		return ofp.NewActionPushVlan(flow.EthTypeVLAN), nil
	case flow.Resubmit:
		return ofp.NewNXActionResubmitTableAction(ofwire.SamePort, a.Table), nil
	case flow.ResubmitFrom:
		return ofp.NewNXActionResubmitTableAction(uint16(a.Port.Number), a.Table), nil
	case flow.ToControllerID:
		c := ofp.NewNXActionController(a.ID)
		c.MaxLen = 0xffff
		c.Reason = ofp.R_ACTION
		return c, nil
	case flow.DecTTL:
		return ofp.NewActionDecNwTtl(), nil
	case flow.ClearCT, flow.Clone, flow.Learn, flow.LearnPort, flow.LearnNeighbour, flow.LearnCounter, flow.LearnFlag, flow.LearnMAC, flow.CheckLength,
		flow.HashSource, flow.CopyToController, flow.ToControllerWithData: // unknown to the library
		b, err := flow.AppendActions(nil, []flow.Action{a})
		return encoded{value: b}, err
	case flow.Conjunction:
		return ofp.NewNXActionConjunction(a.Dimension-1, a.Of, a.ID), nil
	case flow.CT:
		return encodeCT(a), nil
	}
	return nil, fmt.Errorf("action %T isn't known", a)
}

func setField(name flow.Field, v value) (ofp.Action, error) {
	f := name.OXM()
	if int(f.Len) != len(v) {
		return nil, fmt.Errorf("set_field of %s with %d bytes isn't known", name, len(v))
	}
	return ofp.NewActionSetField(field(f, v, nil)), nil
}

func encodeSetUint(a flow.SetUint) (ofp.Action, error) {
	switch a.Field {
	case flow.FieldTunID, flow.FieldMetadata:
		return setField(a.Field, u64(a.Value))
	case flow.FieldVLANVID:
		return setField(a.Field, u16(vlanPresent|uint16(a.Value)))
	}
	return setField(a.Field, u16(uint16(a.Value)))
}

func encodeCT(a flow.CT) ofp.Action {
	ct := ofp.NewNXActionConnTrack().ZoneImm(a.Zone)
	if a.SameZone {
		zone := field(flow.FieldCTZone.OXM(), nil, nil)
		ct.ZoneRange(&zone, ofp.NewNXRange(0, 15))
	}
	if a.Commit {
		ct.Commit()
	}
	if a.Force {
		ct.Force()
	}
	ct.Alg = map[flow.Helper]uint16{flow.HelperFTP: 21, flow.HelperTFTP: 69}[a.Helper]
	if a.Table != 0 {
		ct.Table(a.Table)
	}
	if nat := encodeNAT(a.NAT); nat != nil {
		// Added when complete: the length is taken here by the library.
		ct.AddAction(nat)
	}
	if a.MarkFrom != "" {
		src, dst := field(actionFields[a.MarkFrom], nil, nil), field(flow.FieldCTMark.OXM(), nil, nil)
		ct.AddAction(ofp.NewNXActionRegMove(uint16(cmp.Or(a.MarkBits, 32)), 0, 0, &src, &dst))
	}
	if a.LabelFrom != "" {
		src := field(actionFields[a.LabelFrom], nil, nil)
		dst := field(flow.FieldCTLabel.OXM(), nil, nil)
		ct.AddAction(ofp.NewNXActionRegMove(32, 0, uint16(a.LabelBit), &src, &dst))
	}
	return ct
}

func encodeNAT(n flow.NAT) ofp.Action {
	if n.Kind == flow.NATNone {
		return nil
	}
	nat := ofp.NewNXActionCTNAT()
	switch n.Kind {
	case flow.NATSource:
		nat.Flags = ofwire.NATFlagSrc
	case flow.NATDestination:
		nat.Flags = ofwire.NATFlagDst
	}
	if n.IPMin.IsValid() {
		nat.SetRangeIPv4Min(n.IPMin.AsSlice())
		nat.SetRangeIPv4Max(n.IPMax.AsSlice())
	}
	if n.PortMin != 0 {
		nat.SetRangeProtoMin(&n.PortMin)
		nat.SetRangeProtoMax(&n.PortMax)
	}
	return nat
}

func u8(n uint8) value   { return value{n} }
func u64(n uint64) value { return binary.BigEndian.AppendUint64(nil, n) }

func ip4(a netip.Addr) value { b := a.As4(); return b[:] }

// field builds a field for a match (or, without mask, for set_field). The
// library's own constructors know no mask for transport ports and ARP addresses,
// no ICMP fields, and set OFPVID_PRESENT for "no tag" too.
func field(f ofwire.Field, v, mask value) ofp.MatchField {
	m := ofp.MatchField{Class: f.Class, Field: f.Number, Length: f.Len, Value: v}
	if mask != nil {
		m.HasMask, m.Mask, m.Length = true, mask, 2*f.Len
	}
	return m
}
