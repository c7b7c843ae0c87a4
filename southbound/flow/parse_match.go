package flow

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// number reads an unsigned number that fits into T, decimal or with 0x.
func number[T uint8 | uint16 | uint32 | uint64](s string) (T, error) {
	n, err := strconv.ParseUint(s, 0, 64)
	if err != nil || uint64(T(n)) != n {
		return 0, fmt.Errorf("%q is not a number from 0 to %d", s, ^T(0))
	}
	return T(n), nil
}

// nonZero reads a number of a field whose zero stands for "any" in flow.
func nonZero[T uint8 | uint16 | uint32](s string) (T, error) {
	n, err := number[T](s)
	if err == nil && n == 0 {
		err = fmt.Errorf("kvnet doesn't use the value 0")
	}
	return n, err
}

// parseShorthand reads a word that stands for Ethernet type and IP protocol.
func (m *Match) parseShorthand(word string) error {
	if m.EthType != 0 || m.IPProto != 0 && !m.Connection {
		return fmt.Errorf("the protocol is given twice")
	}
	switch word {
	case "ip":
		m.EthType = EthTypeIPv4
		return nil
	case "arp":
		m.EthType = EthTypeARP
		return nil
	case "rarp":
		m.EthType = EthTypeRARP
		return nil
	case "ipv6":
		m.EthType = EthTypeIPv6
		return nil
	}
	for p, name := range protoNames {
		if name == word {
			m.EthType, m.IPProto = p.ethType, p.protocol
			return nil
		}
	}
	return fmt.Errorf("it is not a word of a match that kvnet knows")
}

// parseField reads one field of a match.
func (m *Match) parseField(name, value string) (err error) {
	if name == "vlan_tci" {
		if value != noVLANText && value != "0x0000" {
			return fmt.Errorf("of vlan_tci only %s is known", noVLANText)
		}
		m.VLAN = NoVLAN
		return nil
	}
	f := fieldsByWord[name]
	switch {
	case f == nil:
		return fmt.Errorf("it is not a field that kvnet knows")
	case f.name == FieldEthType && m.EthType != 0, f.at == FieldIPProto.info().at && m.IPProto != 0:
		return fmt.Errorf("the protocol is given twice")
	}
	m.Connection = m.Connection || f.connection
	return f.parse(m, value)
}

// parse reads the value of f into m.
func (f *fieldInfo) parse(m *Match, text string) (err error) {
	switch {
	case f.at.kind == slotPort:
		*member[Port](m, f.at), err = parsePort(text)
		return err
	case f.at.kind == slotPrefix:
		*f.prefix(m), err = f.parsePrefix(text)
		return err
	case !f.at.maskable() && strings.Contains(text, "/"):
		return fmt.Errorf("the field takes no mask")
	}
	v, err := f.format.parse(text, f.ones())
	if err != nil {
		return err
	}
	f.at.store(m, v)
	if _, set := f.at.load(m); !set && v.Mask != 0 {
		return fmt.Errorf("the value 0 can't be matched")
	}
	return nil
}

func parseVLAN(s string) (VLAN, error) {
	id, err := number[uint16](s)
	if err == nil && id > 0xfff {
		err = fmt.Errorf("%d is not a VLAN id", id)
	}
	return VLANID(id), err
}

// parsePrefix reads an address or prefix of the field's family. The prefix of all addresses is
// the absent one.
func (f *fieldInfo) parsePrefix(s string) (netip.Prefix, error) {
	if !strings.Contains(s, "/") {
		s += fmt.Sprint("/", 8*int(f.oxm.Len))
	}
	p, err := netip.ParsePrefix(s)
	if err != nil || f.checkFamily(p.Addr()) != nil {
		if f.wide() {
			return netip.Prefix{}, fmt.Errorf("it is not an IPv6 address or prefix")
		}
		return netip.Prefix{}, fmt.Errorf("it is not an IPv4 address or prefix")
	}
	if p.Bits() == 0 {
		return netip.Prefix{}, nil
	}
	return p.Masked(), nil
}

func parseFragment(s string) (Fragment, error) {
	for f, name := range fragmentNames {
		if name == s {
			return f, nil
		}
	}
	return 0, fmt.Errorf("it is neither no, yes, first, later nor not_later")
}

// parseFlags reads the flags that must be set (+) and clear (-), or the only ones that are
// set.
func parseFlags(names []string, s string) (Masked32, error) {
	if s != "" && s[0] != '+' && s[0] != '-' {
		return parseSetFlags(names, s)
	}
	var m Masked32
	rest := s
	for rest != "" {
		sign := rest[0]
		if sign != '+' && sign != '-' {
			break
		}
		i := 0
		for i < len(names) && !strings.HasPrefix(rest[1:], names[i]) {
			i++
		}
		if i == len(names) || m.Mask&(1<<i) != 0 {
			break
		}
		m.Mask |= 1 << i
		if sign == '+' {
			m.Value |= 1 << i
		}
		rest = rest[1+len(names[i]):]
	}
	if s == "" || rest != "" {
		return Masked32{}, fmt.Errorf("it is not a list of flags each with + or -, each once")
	}
	return m, nil
}

func parseSetFlags(names []string, s string) (Masked32, error) {
	m := Masked32{Mask: allFlags(names)}
	if s == "0" {
		return m, nil
	}
	for name := range strings.SplitSeq(s, "|") {
		i := slices.Index(names, name)
		if i < 0 || m.Value&(1<<i) != 0 {
			return Masked32{}, fmt.Errorf("it is not a list of flags, each once")
		}
		m.Value |= 1 << i
	}
	return m, nil
}

// parsePort reads a reserved name, a number, or the name of a port, which
// ovs-ofctl quotes unless it looks like an identifier.
func parsePort(s string) (Port, error) {
	switch s {
	case "IN_PORT":
		return InPort, nil
	case "NORMAL":
		return Normal, nil
	case "CONTROLLER":
		return Controller, nil
	case "LOCAL":
		return Local, nil
	case "FLOOD":
		return Flood, nil
	case "":
		return Port{}, fmt.Errorf("the port is missing")
	case "ANY", "ALL", "TABLE", "NONE":
		return Port{}, fmt.Errorf("kvnet doesn't use the reserved port %s", s)
	}
	if s[0] == '"' {
		name, err := strconv.Unquote(s)
		if err != nil || name == "" {
			return Port{}, fmt.Errorf("%s is not a quoted name of a port", s)
		}
		return NamedPort(name), nil
	}
	if s[0] >= '0' && s[0] <= '9' {
		n, err := nonZero[uint32](s)
		return NumberedPort(n), err
	}
	for _, c := range s {
		if c != '_' && c != '-' && c != '.' && (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') {
			return Port{}, fmt.Errorf("%q is not a name of a port", s)
		}
	}
	return NamedPort(s), nil
}
