package flow

import (
	"fmt"
	"math/big"
	"net/netip"
	"strconv"
	"strings"
)

// String implements Action.
func (a Output) String() string {
	switch {
	case a.Port == Controller:
		return "CONTROLLER:" + strconv.Itoa(int(a.MaxLen))
	case isReserved(a.Port):
		return a.Port.String()
	}
	return "output:" + a.Port.String()
}

func isReserved(p Port) bool {
	return p == InPort || p == Normal || p == Flood || p == Controller || p == Local
}

// String implements Action.
func (a ToGroup) String() string { return "group:" + strconv.FormatUint(uint64(a.ID), 10) }

// String implements Action.
func (a SetMAC) String() string { return setField(a.Field, a.MAC.String()) }

// String implements Action.
func (a SetIP) String() string {
	if a.Field == FieldAddress { // Open vSwitch takes it for a number
		return setField(a.Field, "0x"+new(big.Int).SetBytes(a.IP.AsSlice()).Text(16))
	}
	return setField(a.Field, a.IP.String())
}

// String implements Action.
func (a SetUint) String() string {
	f := a.Field.info()
	if f.format == hexFormat {
		return setField(a.Field, hex(a.Value))
	}
	return setField(a.Field, strconv.FormatUint(a.Value|f.setBits, 10))
}

// vlanPresent is OFPVID_PRESENT, which the wire's VLAN ids carry.
const vlanPresent = 0x1000

func setField(f Field, value string) string { return "set_field:" + value + "->" + string(f) }

// String implements Action.
func (a Move) String() string {
	return "move:" + bitsOf(a.From, a.FromBit, a.Bits) + "->" + bitsOf(a.To, a.ToBit, a.Bits)
}

// bitsOf names n bits of a field from first on.
func bitsOf(f Field, first, n uint8) string {
	info := f.info()
	switch {
	case n == 0, first == 0 && int(n) == info.size():
		return info.nxmName + "[]"
	case n == 1:
		return fmt.Sprintf("%s[%d]", info.nxmName, first)
	}
	return fmt.Sprintf("%s[%d..%d]", info.nxmName, first, int(first)+int(n)-1)
}

// String implements Action.
func (a Load) String() string { return "load:" + hex(a.Value) + "->" + a.Field.info().nxmName + "[]" }

// String implements Action.
func (PopVLAN) String() string { return "pop_vlan" }

// String implements Action.
func (PushVLAN) String() string { return "push_vlan:0x8100" }

// String implements Action.
func (a Meter) String() string { return "meter:" + strconv.FormatUint(uint64(a.ID), 10) }

// String implements Action.
func (a Resubmit) String() string { return fmt.Sprintf("resubmit(,%d)", a.Table) }

// String implements Action.
func (a Conjunction) String() string {
	return fmt.Sprintf("conjunction(%d,%d/%d)", a.ID, a.Dimension, a.Of)
}

// sameZone is the field with the zone of the last ct.
const sameZone = "NXM_NX_CT_ZONE[]"

// String implements Action.
func (a CT) String() string {
	var parts []string
	if a.Commit {
		parts = append(parts, "commit")
	}
	if a.Force {
		parts = append(parts, "force")
	}
	if a.Table != 0 {
		parts = append(parts, fmt.Sprintf("table=%d", a.Table))
	}
	switch {
	case a.SameZone:
		parts = append(parts, "zone="+sameZone)
	case a.Zone != 0:
		parts = append(parts, fmt.Sprintf("zone=%d", a.Zone))
	}
	if a.NAT.Kind != NATNone {
		parts = append(parts, a.NAT.String())
	}
	var moves []string
	for _, move := range a.nestedMoves() {
		moves = append(moves, move.String())
	}
	if len(moves) > 0 {
		parts = append(parts, "exec("+strings.Join(moves, ",")+")")
	}
	if a.Helper != "" {
		parts = append(parts, "alg="+string(a.Helper))
	}
	return "ct(" + strings.Join(parts, ",") + ")"
}

// String writes n as ovs-ofctl writes a nat action within ct.
func (n NAT) String() string {
	var b strings.Builder
	switch n.Kind {
	case NATNone:
		return ""
	case NATKnown:
		return "nat"
	case NATSource:
		b.WriteString("nat(src")
	case NATDestination:
		b.WriteString("nat(dst")
	}
	if n.IPMin.IsValid() {
		text := netip.Addr.String
		if n.IPMin.Is6() && n.PortMin != 0 {
			text = func(ip netip.Addr) string { return "[" + ip.String() + "]" }
		}
		b.WriteString("=" + text(n.IPMin))
		if n.IPMax.IsValid() && n.IPMax != n.IPMin {
			b.WriteString("-" + text(n.IPMax))
		}
		if n.PortMin != 0 {
			fmt.Fprintf(&b, ":%d", n.PortMin)
			if n.PortMax != 0 && n.PortMax != n.PortMin {
				fmt.Fprintf(&b, "-%d", n.PortMax)
			}
		}
	}
	return b.String() + ")"
}
