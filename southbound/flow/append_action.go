package flow

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"kvnet/southbound/internal/ofwire"
)

var be = binary.BigEndian

func appendOutput(b []byte, a Output) ([]byte, error) {
	if a.Port.Name != "" {
		return nil, fmt.Errorf("port %q has no number", a.Port.Name)
	}
	return be.AppendUint16(be.AppendUint32(b, a.Port.Number), a.MaxLen), nil
}

func appendMove(b []byte, a Move) ([]byte, error) {
	from, ok := a.From.nxm()
	to, too := a.To.nxm()
	if !ok || !too {
		return nil, fmt.Errorf("move from %s to %s isn't known", a.From, a.To)
	}
	b = be.AppendUint16(b, cmp.Or(uint16(a.Bits), 8*uint16(from.Len)))
	b = be.AppendUint16(be.AppendUint16(b, uint16(a.FromBit)), uint16(a.ToBit))
	return be.AppendUint32(be.AppendUint32(b, from.Header()), to.Header()), nil
}

func appendLoad(b []byte, a Load) ([]byte, error) {
	f, ok := a.Field.nxm()
	if !ok {
		return nil, fmt.Errorf("load into %s isn't known", a.Field)
	}
	b = be.AppendUint16(b, 8*uint16(f.Len)-1)
	return be.AppendUint64(be.AppendUint32(b, f.Header()), a.Value), nil
}

func appendSetField(b []byte, name Field, kind fieldKind, v uint64) ([]byte, error) {
	f := name.info()
	if f.write != bySetField || f.format.kind != kind {
		return nil, fmt.Errorf("field %q can't be written this way", name)
	}
	return ofwire.AppendUint(be.AppendUint32(b, f.oxm.Header()), v|f.setBits, f.oxm.Len), nil
}

func appendSetIP(b []byte, a SetIP) ([]byte, error) {
	f := a.Field.info()
	if f.write != bySetField || f.format.kind != kindIP || a.IP.BitLen() != 8*int(f.oxm.Len) {
		return nil, fmt.Errorf("field %q can't be written this way", a.Field)
	}
	return appendAddress(be.AppendUint32(b, f.oxm.Header()), a.IP), nil
}

func appendClone(b []byte, a Clone) ([]byte, error) {
	return AppendActions(append(b, 0, 0, 0, 0, 0, 0), a.Actions())
}

func appendCT(b []byte, a CT) ([]byte, error) {
	var flags uint16
	if a.Commit {
		flags = ofwire.CTCommit
	}
	if a.Force {
		flags |= ofwire.CTForce
	}
	b = be.AppendUint16(b, flags)
	if a.SameZone {
		b = be.AppendUint16(be.AppendUint32(b, FieldCTZone.OXM().Header()), ofwire.WholeZone)
	} else {
		b = be.AppendUint16(append(b, 0, 0, 0, 0), a.Zone) // a number, not a field
	}
	table := a.Table
	if table == 0 {
		table = ofwire.CTNoTable
	}
	b = be.AppendUint16(append(b, table, 0, 0, 0), helpers[a.Helper].port)
	b = appendNAT(b, a.NAT)
	for _, move := range a.nestedMoves() {
		nested, err := appendMove(beginAction(b, nicira(ofwire.NiciraMove)), move)
		if err != nil {
			return nil, err
		}
		b = endAction(nested, len(b))
	}
	return b, nil
}

func appendNAT(b []byte, n NAT) []byte {
	if n.Kind == NATNone {
		return b
	}
	start := len(b)
	b = append(beginAction(b, nicira(ofwire.NiciraNAT)), 0, 0)
	var flags, present uint16
	switch n.Kind {
	case NATSource:
		flags = ofwire.NATFlagSrc
	case NATDestination:
		flags = ofwire.NATFlagDst
	}
	switch {
	case n.IPMin.Is4():
		present |= ofwire.NATIPv4Min | ofwire.NATIPv4Max
	case n.IPMin.Is6():
		present |= ofwire.NATIPv6Min | ofwire.NATIPv6Max
	}
	if n.PortMin != 0 {
		present |= ofwire.NATPortMin | ofwire.NATPortMax
	}
	b = be.AppendUint16(be.AppendUint16(b, flags), present)
	if n.IPMin.IsValid() {
		b = appendAddress(appendAddress(b, n.IPMin), n.IPMax)
	}
	if n.PortMin != 0 {
		b = be.AppendUint16(be.AppendUint16(b, n.PortMin), n.PortMax)
	}
	return endAction(b, start)
}
