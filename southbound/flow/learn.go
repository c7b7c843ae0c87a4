package flow

import (
	"fmt"
	"slices"
	"strings"
)

// Learn has the switch add a rule for later packets with the IP source of this one
// (NXAST_LEARN). The rule ends when no packet has met it for some time, or when the rule that has
// learned it does, and every other one with the same Table and Cookie.
type Learn struct {
	Table       uint8
	Priority    uint16
	IdleTimeout uint16 // in seconds
	Cookie      uint64 // not kvnet's mark: the rule is the switch's own
	If          Load   // which register holds what in the packets that the rule is for
	Then        Load   // what the rule writes
	IPv6        bool   // the source is an IPv6 address
}

// source returns the EtherType of the packets, and the field with their source address.
func (a Learn) source() (uint16, *fieldInfo) {
	if a.IPv6 {
		return EthTypeIPv6, FieldIPv6Src.info()
	}
	return EthTypeIPv4, FieldIPSrc.info()
}

func (Learn) action() {}

// String implements Action.
func (a Learn) String() string {
	var w fieldWriter
	w.add("table", fmt.Sprint(a.Table))
	w.add("idle_timeout", fmt.Sprint(a.IdleTimeout))
	w.add("priority", fmt.Sprint(a.Priority))
	w.parts = append(w.parts, "delete_learned")
	w.add("cookie", hex(a.Cookie))
	ethType, source := a.source()
	w.parts = append(w.parts, "eth_type="+hex(uint64(ethType)), source.nxmName+"[]")
	w.add(string(a.If.Field), hex(a.If.Value))
	w.parts = append(w.parts, a.Then.String())
	return "learn(" + w.String() + ")"
}

// parseLearn reads what stands between the parentheses of learn.
func parseLearn(in string) (Action, error) {
	words, err := split(in, false)
	if err != nil {
		return nil, err
	}
	a := Learn{IPv6: slices.Contains(words, "eth_type=0x86dd")}
	ethType, source := a.source()
	fixed := 0
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		switch {
		case word == "delete_learned", word == "eth_type="+hex(uint64(ethType)), word == source.nxmName+"[]":
			fixed++
		case name == "table":
			a.Table, err = number[uint8](value)
		case name == "idle_timeout":
			a.IdleTimeout, err = number[uint16](value)
		case name == "priority":
			a.Priority, err = number[uint16](value)
		case name == "cookie":
			a.Cookie, err = number[uint64](value)
		case strings.HasPrefix(name, "reg"):
			a.If.Field = Field(name)
			a.If.Value, err = number[uint64](value)
		case strings.HasPrefix(word, "load:"):
			var then Action
			then, err = parseLoad(strings.TrimPrefix(word, "load:"))
			a.Then, _ = then.(Load)
		default:
			err = fmt.Errorf("it is not part of learn that kvnet knows")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", word, err)
		}
	}
	if fixed != 3 {
		return nil, fmt.Errorf("kvnet knows learn only with delete_learned, eth_type=%#x and %s[]", ethType, source.nxmName)
	}
	return a, nil
}

// learn checks what the packets of the match have the switch learn.
func (c actionCheck) learn(a Learn) error {
	switch _, source := a.source(); {
	case c.bucket || c.lacks(source.needs):
		return fmt.Errorf("learn needs %s", propertyNames[source.needs])
	case a.Table > 254:
		return fmt.Errorf("table 255 does not exist")
	case a.IdleTimeout == 0 || a.Cookie == 0 || a.Priority == defaultPriority:
		return fmt.Errorf("a learned rule needs a time-out, a cookie and a priority of its own")
	case a.Cookie&CookieMask == CookieMark:
		return fmt.Errorf("the cookie of a learned rule is not one of kvnet's")
	case !strings.HasPrefix(string(a.If.Field), "reg") || !strings.HasPrefix(string(a.Then.Field), "reg"):
		return fmt.Errorf("a learned rule reads and writes registers")
	}
	if err := c.uint(a.If.Field, a.If.Value, byLoad); err != nil {
		return err
	}
	return c.uint(a.Then.Field, a.Then.Value, byLoad)
}
