package flow

import (
	"fmt"
	"net/netip"
)

// actionCheck checks the actions of a rule in order. Without a match (a bucket,
// whose packets come from any rule) it checks values only.
type actionCheck struct {
	match  *Match
	tagged bool // the packet has a VLAN tag at this point
	begun  bool // there was an action before
}

func (c *actionCheck) check(a Action) error {
	first := !c.begun
	c.begun = true
	switch a := a.(type) {
	case Output:
		return checkOutput(a)
	case ToGroup:
		if a.ID > maxPort {
			return fmt.Errorf("group id %d is reserved", a.ID)
		}
		return nil
	case SetMAC:
		return c.field(a.Field, kindMAC, false)
	case SetIP:
		if !a.IP.Is4() {
			return fmt.Errorf("%v is not an IPv4 address", a.IP)
		}
		return c.field(a.Field, kindIPv4, false)
	case SetUint:
		return c.uint(a.Field, a.Value, false)
	case Load:
		return c.uint(a.Field, a.Value, true)
	case Move:
		return c.move(a)
	case PushVLAN:
		c.tagged = true
		return nil
	case PopVLAN:
		if c.match != nil && !c.tagged {
			return fmt.Errorf("there is no tag to remove")
		}
		c.tagged = false
		return nil
	case CT:
		return c.ct(a)
	case Meter:
		switch {
		case c.match == nil || !first:
			return fmt.Errorf("a meter is the first action of a rule")
		case a.ID == 0 || a.ID > MaxMeter:
			return fmt.Errorf("meter %d is reserved", a.ID)
		}
		return nil
	case Resubmit:
		if a.Table > 254 {
			return fmt.Errorf("table 255 does not exist")
		}
		return nil
	case Clone:
		return c.clone(a)
	case Learn:
		return c.learn(a)
	case Conjunction:
		return c.conjunction(a)
	case nil:
		return fmt.Errorf("the action is missing")
	}
	return fmt.Errorf("the action is unknown")
}

func checkOutput(a Output) error {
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
func (c *actionCheck) field(f Field, kind fieldKind, load bool) error {
	info, ok := fields[f]
	if !ok || info.kind != kind || info.load != load || info.read {
		return fmt.Errorf("field %q can't be written this way", f)
	}
	return c.present(f)
}

func (c *actionCheck) uint(f Field, v uint64, load bool) error {
	if err := c.field(f, kindUint, load); err != nil {
		return err
	}
	if v > fields[f].max {
		return fmt.Errorf("%d is too large for field %s", v, f)
	}
	return nil
}

// present checks that the packets of the match have field f.
func (c *actionCheck) present(f Field) error {
	if c.match == nil {
		return nil
	}
	ok, what := true, ""
	switch f {
	case FieldIPSrc, FieldIPDst:
		ok, what = c.match.EthType == EthTypeIPv4, "ip"
	case FieldIPTTL:
		ok, what = c.match.EthType == EthTypeIPv4 || c.match.EthType == EthTypeIPv6, "ip or ipv6"
	case FieldICMPType:
		ok, what = c.match.has(ProtoICMP), "icmp"
	case FieldTCPSrc, FieldTCPDst:
		ok, what = c.match.has(ProtoTCP), "tcp"
	case FieldUDPSrc, FieldUDPDst:
		ok, what = c.match.has(ProtoUDP), "udp"
	case FieldCTIPSrc, FieldCTTPSrc:
		ok, what = c.match.EthType == EthTypeIPv4 && c.match.CTState.known(), "ip and a ct_state that is not invalid"
	case FieldARPOp, FieldARPSHA, FieldARPTHA, FieldARPSPA, FieldARPTPA:
		ok, what = c.match.EthType == EthTypeARP, "arp"
	case FieldVLANVID:
		ok, what = c.tagged, "a VLAN tag"
	}
	if !ok {
		return fmt.Errorf("field %s needs %s", f, what)
	}
	return nil
}

func (c *actionCheck) move(a Move) error {
	from, to := fields[a.From], fields[a.To]
	switch {
	case from.nxm == "" || to.nxm == "" || to.read:
		return fmt.Errorf("field %q can't be moved to %q", a.From, a.To)
	case a.Bits == 0 && (from.size() != to.size() || a.FromBit != 0 || a.ToBit != 0):
		return fmt.Errorf("fields %q and %q don't have the same size", a.From, a.To)
	case a.whole():
		return fmt.Errorf("whole fields are moved without a number of bits")
	case int(a.FromBit)+int(a.Bits) > from.size() || int(a.ToBit)+int(a.Bits) > to.size():
		return fmt.Errorf("field %q or %q ends before bit %d", a.From, a.To, a.Bits)
	}
	if err := c.present(a.From); err != nil {
		return err
	}
	return c.present(a.To)
}

// whole reports whether Bits, which is not 0, is all of both fields.
func (a Move) whole() bool {
	return int(a.Bits) == fields[a.From].size() && int(a.Bits) == fields[a.To].size()
}

func (c *actionCheck) conjunction(a Conjunction) error {
	switch {
	case c.match == nil:
		return fmt.Errorf("a bucket has no conjunction")
	case a.ID == 0:
		return fmt.Errorf("the id of a conjunction is not 0")
	case a.Of < 2 || a.Of > 64 || a.Dimension < 1 || a.Dimension > a.Of:
		return fmt.Errorf("a conjunction has 2 to 64 dimensions, counted from 1")
	}
	return nil
}

func (c *actionCheck) ct(a CT) error {
	if m := c.match; m != nil && m.EthType != EthTypeIPv4 && m.EthType != EthTypeIPv6 {
		return fmt.Errorf("ct needs ip or ipv6")
	}
	if m := c.match; m != nil && a.Commit && m.CTState.Value&CTInv != 0 {
		return fmt.Errorf("an invalid packet can't be committed")
	}
	if a.Table > 254 {
		return fmt.Errorf("table 255 does not exist")
	}
	if a.SameZone && a.Zone != 0 {
		return fmt.Errorf("there are two zones")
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
	if !n.IPMin.Is4() || !n.IPMax.Is4() || n.IPMax.Less(n.IPMin) || n.IPMin == netip.IPv4Unspecified() {
		return fmt.Errorf("the addresses of nat are no IPv4 range from low to high")
	}
	if n.PortMax < n.PortMin || n.PortMin == 0 && n.PortMax != 0 {
		return fmt.Errorf("the ports of nat are no range from low to high")
	}
	return nil
}
