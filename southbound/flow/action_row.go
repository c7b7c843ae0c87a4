package flow

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"

	"kvnet/southbound/internal/ofwire"
)

// actionRow is a row of actionTable.
type actionRow[A Action] struct {
	syntax syntax

	check         func(actionCheck, A) error // nil: always valid
	adds, removes property                   // for the actions that follow

	code   actionCode
	encode func([]byte, A) ([]byte, error) // appends the body, without padding
	decode func(*ofwire.Reader) Action     // reads the body and its padding

	rewrite func(Headers, A) // the effect on a traced packet's fields; nil: none
}

// actionInfo is a row whose functions take any Action of the type typ.
type actionInfo struct {
	actionRow[Action]
	typ reflect.Type
}

func (r actionRow[A]) info() *actionInfo {
	row := actionRow[Action]{syntax: r.syntax, adds: r.adds, removes: r.removes, code: r.code, decode: r.decode}
	if r.check != nil {
		row.check = func(c actionCheck, a Action) error { return r.check(c, a.(A)) }
	}
	if r.encode != nil {
		row.encode = func(b []byte, a Action) ([]byte, error) { return r.encode(b, a.(A)) }
	}
	if r.rewrite != nil {
		row.rewrite = func(h Headers, a Action) { r.rewrite(h, a.(A)) }
	}
	return &actionInfo{row, reflect.TypeFor[A]()}
}

// syntax maps the text forms of an action to their parsers. A parser gets the text at "*".
type syntax map[string]actionParser

type actionParser func(argument string) (Action, error)

func literal(a Action) actionParser { return func(string) (Action, error) { return a, nil } }

func numeric[T uint8 | uint16 | uint32](build func(T) Action) actionParser {
	return func(s string) (Action, error) {
		n, err := number[T](s)
		return build(n), err
	}
}

// actionForm is an entry of a syntax, split at "*".
type actionForm struct {
	prefix, suffix string
	hasArgument    bool
	parse          actionParser
}

// actionTable and its indexes.
var (
	actionRows    []*actionInfo
	actionForms   []actionForm
	actionsByCode = map[actionCode]*actionInfo{}
)

func init() {
	actionRows = actionTable()
	for _, row := range actionRows {
		for form, parse := range row.syntax {
			prefix, suffix, hasArgument := strings.Cut(form, "*")
			actionForms = append(actionForms, actionForm{prefix, suffix, hasArgument, parse})
		}
		if row.decode != nil {
			actionsByCode[row.code] = row
		}
	}
}

// rowOf returns the row of a, or nil.
func rowOf(a Action) *actionInfo {
	typ := reflect.TypeOf(a)
	for _, row := range actionRows {
		if row.typ == typ {
			return row
		}
	}
	return nil
}

// parseAction reads one action as Action.String and ovs-ofctl write it.
func parseAction(w string) (Action, error) {
	for _, f := range actionForms {
		rest, begins := strings.CutPrefix(w, f.prefix)
		if argument, ends := strings.CutSuffix(rest, f.suffix); begins && ends && (f.hasArgument || argument == "") {
			return f.parse(argument)
		}
	}
	return nil, errors.New("it is not an action that kvnet knows")
}

// check validates the next action.
func (c *actionCheck) check(a Action) (err error) {
	row := rowOf(a)
	switch {
	case a == nil:
		return errors.New("the action is missing")
	case row == nil:
		return errors.New("the action is unknown")
	case row.check != nil:
		err = row.check(*c, a)
	}
	c.begun, c.has = true, c.has&^row.removes|row.adds
	return err
}

// Headers holds the fields of a packet, with values as on the wire.
type Headers interface {
	Get(f Field) uint64
	Set(f Field, value uint64)
}

// AddressHeaders are Headers that also have the fields of 128 bits.
type AddressHeaders interface {
	Headers
	Address(f Field) netip.Addr
	SetAddress(f Field, ip netip.Addr)
}

// rewriteMove copies bits. A part of a 128-bit field must lie in its low half.
func rewriteMove(h Headers, a Move) {
	if a.Bits == 0 && a.To.info().wide() {
		if wide, ok := h.(AddressHeaders); ok {
			wide.SetAddress(a.To, wide.Address(a.From))
		}
		return
	}
	v := h.Get(a.From)
	if a.Bits != 0 {
		mask := uint64(1)<<a.Bits - 1
		v = h.Get(a.To)&^(mask<<a.ToBit) | (v>>a.FromBit&mask)<<a.ToBit
	}
	h.Set(a.To, v)
}

func rewriteSetIP(h Headers, a SetIP) {
	if a.IP.Is4() {
		h.Set(a.Field, ipv4Bits(a.IP))
	} else if wide, ok := h.(AddressHeaders); ok {
		wide.SetAddress(a.Field, a.IP)
	}
}

// Rewrite applies a valid action that modifies fields. It ignores other actions: forwarding
// and connection tracking are up to the caller.
func Rewrite(h Headers, a Action) {
	if row := rowOf(a); row != nil && row.rewrite != nil {
		row.rewrite(h, a)
	}
}
