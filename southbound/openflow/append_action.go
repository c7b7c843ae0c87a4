package openflow

import (
	"fmt"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/wire"
)

// appendAction appends one action of a rule, which is valid and has its port's
// number.
func appendAction(b []byte, a flow.Action) ([]byte, error) {
	switch a := a.(type) {
	case flow.Output:
		if a.Port.Name != "" {
			return nil, fmt.Errorf("port %q has no number", a.Port.Name)
		}
		b = be.AppendUint32(appendActionHead(b, wire.ActionOutput, 16), a.Port.Number)
		return append(be.AppendUint16(b, a.MaxLen), 0, 0, 0, 0, 0, 0), nil
	case flow.ToGroup:
		return be.AppendUint32(appendActionHead(b, wire.ActionGroup, 8), a.ID), nil
	case flow.SetMAC:
		return appendSetField(b, a.Field, a.MAC[:])
	case flow.SetIP:
		ip := a.IP.As4()
		return appendSetField(b, a.Field, ip[:])
	case flow.SetUint:
		return appendSetUint(b, a)
	case flow.Move:
		from, to, bits, err := moved(a)
		if err != nil {
			return nil, err
		}
		b = be.AppendUint16(appendNicira(b, wire.NiciraMove, 24), bits)
		b = be.AppendUint16(be.AppendUint16(b, uint16(a.FromBit)), uint16(a.ToBit))
		return be.AppendUint32(be.AppendUint32(b, from.Header()), to.Header()), nil
	case flow.Load:
		f, ok := wire.ActionFields[a.Field]
		if !ok {
			return nil, fmt.Errorf("load into %s isn't known", a.Field)
		}
		b = be.AppendUint16(appendNicira(b, wire.NiciraLoad, 24), 8*uint16(f.Len)-1)
		return be.AppendUint64(be.AppendUint32(b, f.Header()), a.Value), nil
	case flow.PopVLAN:
		return append(appendActionHead(b, wire.ActionPopVLAN, 8), 0, 0, 0, 0), nil
	case flow.PushVLAN:
		return append(be.AppendUint16(appendActionHead(b, wire.ActionPushVLAN, 8), flow.EthTypeVLAN), 0, 0), nil
	case flow.Resubmit:
		b = be.AppendUint16(appendNicira(b, wire.NiciraResubmit, 16), wire.SamePort)
		return append(b, a.Table, 0, 0, 0), nil
	case flow.Clone:
		return appendClone(b, a)
	case flow.Learn:
		return appendLearn(b, a)
	case flow.Conjunction:
		b = append(appendNicira(b, wire.NiciraConj, 16), a.Dimension-1, a.Of)
		return be.AppendUint32(b, a.ID), nil
	case flow.CT:
		return appendCT(b, a), nil
	}
	return nil, fmt.Errorf("action %T isn't known", a)
}

// moved are the fields of a move and its number of bits.
func moved(a flow.Move) (from, to wire.Field, bits uint16, err error) {
	from, ok := wire.ActionFields[a.From]
	to, too := wire.ActionFields[a.To]
	if !ok || !too {
		return from, to, 0, fmt.Errorf("move from %s to %s isn't known", a.From, a.To)
	}
	if a.Bits == 0 {
		return from, to, 8 * uint16(from.Len), nil
	}
	return from, to, uint16(a.Bits), nil
}

func appendActionHead(b []byte, typ, length uint16) []byte {
	return be.AppendUint16(be.AppendUint16(b, typ), length)
}

func appendNicira(b []byte, subtype, length uint16) []byte {
	b = be.AppendUint32(appendActionHead(b, wire.ActionExperimenter, length), wire.ExperimenterNicira)
	return be.AppendUint16(b, subtype)
}

func appendSetField(b []byte, name flow.Field, v []byte) ([]byte, error) {
	f, ok := setFields[name]
	if !ok || int(f.Len) != len(v) {
		return nil, fmt.Errorf("set_field of %s with %d bytes isn't known", name, len(v))
	}
	start := len(b)
	b = appendActionHead(b, wire.ActionSetField, uint16(8+len(v)+7)&^7)
	return pad8(append(appendField(b, f), v...), start), nil
}

func appendSetUint(b []byte, a flow.SetUint) ([]byte, error) {
	var v [8]byte
	switch a.Field {
	case flow.FieldTunID, flow.FieldMetadata:
		be.PutUint64(v[:], a.Value)
		return appendSetField(b, a.Field, v[:])
	case flow.FieldVLANVID:
		be.PutUint16(v[:], wire.VLANPresent|uint16(a.Value))
	default:
		be.PutUint16(v[:], uint16(a.Value))
	}
	return appendSetField(b, a.Field, v[:2])
}

func appendClone(b []byte, a flow.Clone) (_ []byte, err error) {
	start := len(b)
	b = append(appendNicira(b, wire.NiciraClone, 0), 0, 0, 0, 0, 0, 0) // the length follows
	for _, a := range a.Actions() {
		if b, err = appendAction(b, a); err != nil {
			return nil, err
		}
	}
	be.PutUint16(b[start+2:], uint16(len(b)-start))
	return b, nil
}

func appendCT(b []byte, a flow.CT) []byte {
	start := len(b)
	b = appendNicira(b, wire.NiciraCT, 0) // the length follows
	var flags uint16
	if a.Commit {
		flags = wire.CTCommit
	}
	b = be.AppendUint16(b, flags)
	if a.SameZone {
		b = be.AppendUint16(be.AppendUint32(b, wire.FieldCTZone.Header()), wire.WholeZone)
	} else {
		b = be.AppendUint16(append(b, 0, 0, 0, 0), a.Zone) // a number, not a field
	}
	table := a.Table
	if table == 0 {
		table = wire.CTNoTable
	}
	b = append(b, table, 0, 0, 0, 0, 0) // padding and no helper
	b = appendNAT(b, a.NAT)
	be.PutUint16(b[start+2:], uint16(len(b)-start))
	return b
}

func appendNAT(b []byte, n flow.NAT) []byte {
	if n.Kind == flow.NATNone {
		return b
	}
	start := len(b)
	b = append(appendNicira(b, wire.NiciraNAT, 0), 0, 0) // the length follows
	var flags, present uint16
	switch n.Kind {
	case flow.NATSource:
		flags = wire.NATFlagSrc
	case flow.NATDestination:
		flags = wire.NATFlagDst
	}
	if n.IPMin.IsValid() {
		present |= wire.NATIPv4Min | wire.NATIPv4Max
	}
	if n.PortMin != 0 {
		present |= wire.NATPortMin | wire.NATPortMax
	}
	b = be.AppendUint16(be.AppendUint16(b, flags), present)
	if n.IPMin.IsValid() {
		low, high := n.IPMin.As4(), n.IPMax.As4()
		b = append(append(b, low[:]...), high[:]...)
	}
	if n.PortMin != 0 {
		b = be.AppendUint16(be.AppendUint16(b, n.PortMin), n.PortMax)
	}
	b = pad8(b, start)
	be.PutUint16(b[start+2:], uint16(len(b)-start))
	return b
}
