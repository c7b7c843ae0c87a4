package flow

import (
	"fmt"
)

// actionCheck checks the actions of a rule in order. Without a match (a bucket,
// whose packets come from any rule) it checks values only.
type actionCheck struct {
	bucket bool
	has    property // of the packet at this point
	begun  bool     // there was an action before
	alone  bool     // the rule does nothing else
}

func (actionCheck) group(a ToGroup) error {
	if a.ID > maxPort {
		return fmt.Errorf("group id %d is reserved", a.ID)
	}
	return nil
}

func (c actionCheck) setIP(a SetIP) error {
	if err := c.field(a.Field, kindIP, bySetField); err != nil {
		return err
	}
	return a.Field.info().checkFamily(a.IP)
}

func (c actionCheck) popVLAN(PopVLAN) error {
	if c.lacks(isTagged) {
		return fmt.Errorf("there is no tag to remove")
	}
	return nil
}

func (c actionCheck) meter(a Meter) error {
	switch {
	case c.bucket || c.begun:
		return fmt.Errorf("a meter is the first action of a rule")
	case a.ID == 0 || a.ID > MaxMeter:
		return fmt.Errorf("meter %d is reserved", a.ID)
	}
	return nil
}

func (actionCheck) resubmit(a Resubmit) error {
	if a.Table > 254 {
		return fmt.Errorf("table 255 does not exist")
	}
	return nil
}

// lacks reports whether the rule's match fails to guarantee p.
func (c actionCheck) lacks(p property) bool { return !c.bucket && c.has&p != p }

func (actionCheck) output(a Output) error {
	if a.Port.IsZero() {
		return fmt.Errorf("the port is missing")
	}
	if a.MaxLen != 0 && a.Port != Controller {
		return fmt.Errorf("only output to the controller has a length")
	}
	return a.Port.validate()
}

// field checks that f has a value of that kind, is written the right way and is
// there in the packets of the match.
func (c actionCheck) field(f Field, kind fieldKind, by writer) error {
	info := f.info()
	if info.write != by || info.format.kind != kind {
		return fmt.Errorf("field %q can't be written this way", f)
	}
	return c.present(info)
}

func (c actionCheck) uint(f Field, v uint64, by writer) error {
	if err := c.field(f, kindUint, by); err != nil {
		return err
	}
	if v > f.info().max {
		return fmt.Errorf("%d is too large for field %s", v, f)
	}
	return nil
}

// present checks that the packets of the match have field f.
func (c actionCheck) present(f *fieldInfo) error {
	if c.lacks(f.actionNeeds) {
		return fmt.Errorf("field %s needs %s", f.name, propertyNames[f.actionNeeds])
	}
	return nil
}

func (c actionCheck) move(a Move) error {
	from, to := a.From.info(), a.To.info()
	switch {
	case from.nxmName == "" || to.nxmName == "" || to.write == readOnly:
		return fmt.Errorf("field %q can't be moved to %q", a.From, a.To)
	case a.Bits == 0 && (from.size() != to.size() || a.FromBit != 0 || a.ToBit != 0):
		return fmt.Errorf("fields %q and %q don't have the same size", a.From, a.To)
	case a.From == FieldVLANTCI && (a.Bits == 0 || int(a.FromBit)+int(a.Bits) > 12):
		return fmt.Errorf("only bits 0 to 11 of %s can be moved", a.From)
	case int(max(a.FromBit, a.ToBit))+int(a.Bits) > 64 && (to.wide() || from.wide()):
		return fmt.Errorf("only the low half of a field of 128 bits is moved in parts")
	case a.whole():
		return fmt.Errorf("whole fields are moved without a number of bits")
	case int(a.FromBit)+int(a.Bits) > from.size() || int(a.ToBit)+int(a.Bits) > to.size():
		return fmt.Errorf("field %q or %q ends before bit %d", a.From, a.To, a.Bits)
	}
	if err := c.present(from); err != nil {
		return err
	}
	return c.present(to)
}

// whole reports whether Bits, which is not 0, is all of both fields.
func (a Move) whole() bool {
	return int(a.Bits) == a.From.info().size() && int(a.Bits) == a.To.info().size()
}

func (c actionCheck) conjunction(a Conjunction) error {
	switch {
	case c.bucket:
		return fmt.Errorf("a bucket has no conjunction")
	case a.ID == 0:
		return fmt.Errorf("the id of a conjunction is not 0")
	case a.Of < 2 || a.Of > 64 || a.Dimension < 1 || a.Dimension > a.Of:
		return fmt.Errorf("a conjunction has 2 to 64 dimensions, counted from 1")
	}
	return nil
}

func (c actionCheck) ct(a CT) error {
	if c.lacks(isIP) {
		return fmt.Errorf("ct needs ip or ipv6")
	}
	if a.Commit && c.has&isInvalid != 0 {
		return fmt.Errorf("an invalid packet can't be committed")
	}
	if a.Table > 254 {
		return fmt.Errorf("table 255 does not exist")
	}
	if a.Force && !a.Commit {
		return fmt.Errorf("force needs commit")
	}
	if a.SameZone && a.Zone != 0 {
		return fmt.Errorf("there are two zones")
	}
	if (a.MarkFrom != "" || a.MarkBits != 0) && (!a.Commit || !a.MarkFrom.isRegister() || a.MarkBits >= 32) {
		return fmt.Errorf("setting ct_mark needs commit and a register")
	}
	if (a.LabelFrom != "" || a.LabelBit != 0) && (!a.Commit || !a.LabelFrom.isRegister() || a.LabelBit > 32) {
		return fmt.Errorf("setting ct_label needs commit, and a register that fits its low half")
	}
	if err := c.helper(a); err != nil {
		return err
	}
	n := a.NAT
	ranged := n != NAT{Kind: n.Kind}
	switch n.Kind {
	case NATNone, NATKnown:
		if ranged {
			return fmt.Errorf("only nat of source or destination has a range")
		}
		return nil
	case NATSource, NATDestination:
		if !a.Commit {
			return fmt.Errorf("nat of source or destination needs commit")
		}
	default:
		return fmt.Errorf("nat kind %d is unknown", n.Kind)
	}
	if !ranged {
		return nil
	}
	family := isIPv4
	if n.IPMin.Is6() {
		family = isIPv6
	}
	if !n.IPMin.IsValid() || n.IPMin.BitLen() != n.IPMax.BitLen() || n.IPMax.Less(n.IPMin) || n.IPMin.IsUnspecified() || c.lacks(family) {
		return fmt.Errorf("the addresses of nat are no range from low to high in the packet's family")
	}
	if n.PortMax < n.PortMin || n.PortMin == 0 && n.PortMax != 0 {
		return fmt.Errorf("the ports of nat are no range from low to high")
	}
	return nil
}
