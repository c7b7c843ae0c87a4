package flow

import (
	"fmt"
	"math/big"
	"net/netip"
	"strings"

	"kvnet/model"
)

// parseConjunction reads what stands between the parentheses of conjunction.
func parseConjunction(in string) (Action, error) {
	id, rest, _ := strings.Cut(in, ",")
	dimension, of, ok := strings.Cut(rest, "/")
	if !ok {
		return nil, fmt.Errorf("it is not of the form conjunction(id,k/n)")
	}
	var c Conjunction
	var err error
	if c.ID, err = nonZero[uint32](id); err != nil {
		return nil, err
	}
	if c.Dimension, err = number[uint8](strings.TrimSpace(dimension)); err != nil {
		return nil, err
	}
	c.Of, err = number[uint8](of)
	return c, err
}

func parseOutput(arg string) (Action, error) {
	p, err := parsePort(arg)
	if err != nil {
		return nil, err
	}
	o := Output{Port: p}
	if p == Controller {
		o.MaxLen = 0xffff
	}
	return o, nil
}

// cutArrow cuts the two operands of set_field, move and load.
func cutArrow(s string) (from, to string, err error) {
	from, to, ok := strings.Cut(s, "->")
	if !ok {
		return "", "", fmt.Errorf("-> is missing")
	}
	return from, to, nil
}

func parseSetField(arg string) (Action, error) {
	value, to, err := cutArrow(arg)
	if err != nil {
		return nil, err
	}
	f := Field(to)
	info := f.info()
	if info.write != bySetField {
		return nil, fmt.Errorf("%q is not a field that kvnet sets", to)
	}
	switch info.format.kind {
	case kindMAC:
		m, err := model.ParseMAC(value)
		return SetMAC{f, m}, err
	case kindIP:
		a, err := parseIP(value)
		if n, ok := new(big.Int).SetString(value, 0); f == FieldAddress && ok && n.Sign() >= 0 && n.BitLen() <= 128 {
			a, err = netip.AddrFrom16([16]byte(n.FillBytes(make([]byte, 16)))), nil
		}
		if err == nil {
			err = info.checkFamily(a)
		}
		return SetIP{f, a}, err
	}
	n, err := number[uint64](value)
	if err != nil {
		return nil, err
	}
	if n&info.setBits != info.setBits {
		return nil, fmt.Errorf("a value of %s has the bit %#x", f, info.setBits)
	}
	n &^= info.setBits
	if n > info.max {
		return nil, fmt.Errorf("%s is too large", value)
	}
	return SetUint{f, n}, nil
}

func parseIP(s string) (netip.Addr, error) {
	a, err := netip.ParseAddr(s)
	if err != nil || a.Zone() != "" {
		return netip.Addr{}, fmt.Errorf("%q is not an IP address", s)
	}
	return a, nil
}

// parseBits reads a field, or n bits of it from first on, as move and load name them.
func parseBits(s string) (f Field, first, n uint8, err error) {
	name, in, _ := strings.Cut(s, "[")
	f, known := fieldByNXM(name)
	in, closed := strings.CutSuffix(in, "]")
	if !known || !closed {
		return "", 0, 0, fmt.Errorf("%q is not a field that kvnet moves or loads, with []", s)
	}
	size := f.info().size()
	if in == "" {
		return f, 0, uint8(size), nil
	}
	low, high, ranged := strings.Cut(in, "..")
	if !ranged {
		high = low
	}
	if first, err = number[uint8](low); err != nil {
		return "", 0, 0, err
	}
	last, err := number[uint8](high)
	if err == nil && (last < first || int(last) >= size) {
		err = fmt.Errorf("%s has no bits %s", name, in)
	}
	return f, first, last - first + 1, err
}

func parseMove(arg string) (Action, error) {
	from, to, err := cutArrow(arg)
	if err != nil {
		return nil, err
	}
	var m Move
	var n uint8
	if m.From, m.FromBit, m.Bits, err = parseBits(from); err != nil {
		return nil, err
	}
	if m.To, m.ToBit, n, err = parseBits(to); err != nil {
		return nil, err
	}
	if n != m.Bits {
		return nil, fmt.Errorf("%d bits don't go into %d", m.Bits, n)
	}
	if m.whole() {
		m.Bits = 0
	}
	return m, nil
}

func parseLoad(arg string) (Action, error) {
	value, to, err := cutArrow(arg)
	if err != nil {
		return nil, err
	}
	f, _, bits, err := parseBits(to)
	if err != nil {
		return nil, err
	}
	if f.info().write != byLoad || int(bits) != f.info().size() {
		return nil, fmt.Errorf("%q is not a field that kvnet loads", to)
	}
	n, err := number[uint64](value)
	return Load{f, n}, err
}

// parseCT reads what stands between the parentheses of ct.
func parseCT(in string) (Action, error) {
	words, err := split(in, false)
	if err != nil {
		return nil, err
	}
	var c CT
	for _, w := range words {
		name, value, _ := strings.Cut(w, "=")
		switch {
		case w == "commit":
			c.Commit = true
		case w == "force":
			c.Force = true
		case w == "zone="+sameZone:
			c.SameZone = true
		case name == "zone":
			c.Zone, err = number[uint16](value)
		case name == "table":
			c.Table, err = number[uint8](value)
			if err == nil && c.Table == 0 {
				err = fmt.Errorf("a packet can't go on in table 0")
			}
		case name == "alg":
			c.Helper, err = parseHelper(value)
		case w == "nat":
			c.NAT.Kind = NATKnown
		case strings.HasPrefix(w, "nat(") && strings.HasSuffix(w, ")"):
			c.NAT, err = parseNAT(w[len("nat(") : len(w)-1])
		case strings.HasPrefix(w, "exec(") && strings.HasSuffix(w, ")"):
			err = c.parseNestedMoves(w[len("exec(") : len(w)-1])
		default:
			err = fmt.Errorf("it is not part of ct that kvnet knows")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w, err)
		}
	}
	return c, nil
}

// parseNestedMoves reads what stands between the parentheses of exec.
func (a *CT) parseNestedMoves(in string) error {
	for word := range strings.SplitSeq(in, ",") {
		operands, isMove := strings.CutPrefix(word, "move:")
		if !isMove {
			return fmt.Errorf("%q is not a move", word)
		}
		parsed, err := parseMove(operands)
		if err != nil {
			return err
		}
		if m, _ := parsed.(Move); !a.addNestedMove(m) {
			return fmt.Errorf("only a whole register can be moved, and only to ct_mark and then to ct_label")
		}
	}
	return nil
}

// parseNAT reads what stands between the parentheses of nat. One address or port
// is a range of one.
func parseNAT(in string) (NAT, error) {
	var n NAT
	kind, arg, has := strings.Cut(in, "=")
	switch kind {
	case "src":
		n.Kind = NATSource
	case "dst":
		n.Kind = NATDestination
	default:
		return n, fmt.Errorf("%q is neither src nor dst", kind)
	}
	if !has {
		return n, nil
	}
	addrs, ports, hasPorts := strings.Cut(arg, ":")
	if strings.Contains(ports, ":") { // IPv6 addresses, which are in brackets if ports follow
		addrs, ports, hasPorts = strings.Cut(arg, "]:")
		addrs = strings.NewReplacer("[", "", "]", "").Replace(addrs)
	}
	low, high := cutRange(addrs)
	var err error
	if n.IPMin, err = parseIP(low); err != nil {
		return NAT{}, err
	}
	if n.IPMax, err = parseIP(high); err != nil {
		return NAT{}, err
	}
	if hasPorts {
		low, high = cutRange(ports)
		if n.PortMin, err = number[uint16](low); err != nil {
			return NAT{}, err
		}
		if n.PortMax, err = number[uint16](high); err != nil {
			return NAT{}, err
		}
	}
	return n, nil
}

// cutRange cuts a range; one value is both its ends.
func cutRange(s string) (low, high string) {
	low, high, ok := strings.Cut(s, "-")
	if !ok {
		return s, s
	}
	return low, high
}
