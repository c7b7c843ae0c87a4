package flow

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"kvnet/model"
)

// fieldKind is the form of a field's value.
type fieldKind uint8

const (
	kindUint fieldKind = iota
	kindMAC
	kindIP
)

// format says how values of a field are written and read. ones is the mask of an exact match.
type format struct {
	kind  fieldKind
	text  func(v Masked64, ones uint64) string
	parse func(s string, ones uint64) (Masked64, error)
	check func(Masked64) error // nil: any value up to the field's max

	// Set if Match holds other values than the wire.
	toWire   func(Masked64) Masked64
	fromWire func(Masked64) (v Masked64, ok bool)
}

// ipFormat needs no functions: a slotPrefix has its own text.
var ipFormat = &format{kind: kindIP}

var decimalFormat = &format{parse: parseMasked, text: func(v Masked64, ones uint64) string {
	if v.Mask == ones {
		return strconv.FormatUint(v.Value, 10)
	}
	return fmt.Sprintf("0x%x/0x%x", v.Value, v.Mask)
}}

var hexFormat = &format{parse: parseMasked, text: func(v Masked64, ones uint64) string {
	if v.Mask == ones {
		return hex(v.Value)
	}
	return hex(v.Value) + "/" + hex(v.Mask)
}}

var ethTypeFormat = &format{parse: parseMasked, text: func(v Masked64, _ uint64) string {
	return fmt.Sprintf("0x%04x", v.Value)
}}

// parseMasked reads value/mask, or an exact value.
func parseMasked(s string, ones uint64) (Masked64, error) {
	parts := [2]uint64{1: ones}
	for i, text := range strings.SplitN(s, "/", len(parts)) {
		n, err := strconv.ParseUint(text, 0, 64)
		if err != nil || n > ones {
			return Masked64{}, fmt.Errorf("%q is not a number from 0 to %d", text, ones)
		}
		parts[i] = n
	}
	return Masked64{parts[0] & parts[1], parts[1]}, nil
}

var macFormat = &format{
	kind: kindMAC,
	text: func(v Masked64, _ uint64) string { return macFromBits(v.Value).String() },
	parse: func(s string, ones uint64) (Masked64, error) {
		mac, err := model.ParseMAC(s)
		return Masked64{macBits(mac), ones}, err
	},
}

// flagsFormat is the format of a field with named bits, lowest first.
func flagsFormat(names []string) *format {
	return &format{
		text: func(v Masked64, _ uint64) string { return flags(names, uint32(v.Value), uint32(v.Mask)) },
		parse: func(s string, _ uint64) (Masked64, error) {
			v, err := parseFlags(names, s)
			return v.widen(), err
		},
		check: func(v Masked64) error {
			if v.Mask>>len(names) != 0 {
				return fmt.Errorf("mask %#x has unknown bits", v.Mask)
			}
			return nil
		},
	}
}

var vlanFormat = &format{
	text: func(v Masked64, _ uint64) string { return strconv.FormatUint(v.Value&^vlanPresent, 10) },
	parse: func(s string, ones uint64) (Masked64, error) {
		vlan, err := parseVLAN(s)
		return Masked64{uint64(vlan), ones}, err
	},
	check: func(v Masked64) error {
		if VLAN(v.Value) != NoVLAN && v.Value&^0xfff != vlanPresent {
			return fmt.Errorf("VLAN %#x is neither made by VLANID nor NoVLAN", v.Value)
		}
		return nil
	},
	toWire: func(v Masked64) Masked64 { return Masked64{v.Value &^ uint64(NoVLAN), v.Mask} },
	fromWire: func(v Masked64) (Masked64, bool) {
		return Masked64{cmp.Or(v.Value, uint64(NoVLAN)), v.Mask}, v.Mask == 0xffff && VLAN(v.Value) != NoVLAN
	},
}

// fragmentBits are the values of nw_frag. Bit 0 marks a fragment, bit 1 a later one.
var fragmentBits = map[Fragment]Masked64{
	FragmentNo: {0, 0xff}, FragmentYes: {1, 1}, FragmentFirst: {1, 0xff}, FragmentLater: {3, 0xff}, FragmentNotLater: {0, 2},
}

var fragmentFormat = &format{
	text: func(v Masked64, _ uint64) string { return Fragment(v.Value).String() },
	parse: func(s string, ones uint64) (Masked64, error) {
		f, err := parseFragment(s)
		return Masked64{uint64(f), ones}, err
	},
	check: func(v Masked64) error {
		if fragmentNames[Fragment(v.Value)] == "" {
			return fmt.Errorf("there is no kind %d of fragments", v.Value)
		}
		return nil
	},
	toWire: func(v Masked64) Masked64 { return fragmentBits[Fragment(v.Value)] },
	fromWire: func(v Masked64) (Masked64, bool) {
		for f, b := range fragmentBits {
			if b == v {
				return exactBits(uint8(f))
			}
		}
		return v, false
	},
}
