package flow

import (
	"fmt"
	"net/netip"
)

// maxPort is OFPP_MAX: the largest number of a physical or logical port.
const maxPort = 0xffffff00

// Validate reports whether a switch can take r: whether values are in range and
// each field stands with the fields that it needs. Ports may be names.
func (r Rule) Validate() error {
	if err := r.validate(); err != nil {
		return fmt.Errorf("rule %s: %w", r, err)
	}
	return nil
}

func (r Rule) validate() error {
	if r.Table > 254 {
		return fmt.Errorf("table 255 does not exist")
	}
	if r.Goto != 0 && (r.Goto <= r.Table || r.Goto > 254) {
		return fmt.Errorf("goto_table:%d doesn't lead to a later table", r.Goto)
	}
	if _, err := r.Match.validate(); err != nil {
		return err
	}
	c := actionCheck{has: r.Match.properties(), alone: len(r.Actions) == 1 && r.Goto == 0}
	shared := 0
	for _, a := range r.Actions {
		if err := c.check(a); err != nil {
			return fmt.Errorf("%T: %w", a, err)
		}
		if _, ok := a.(Conjunction); ok {
			shared++
		}
	}
	if shared != 0 && (shared != len(r.Actions) || r.Goto != 0) {
		return fmt.Errorf("a rule with a conjunction does nothing else")
	}
	return nil
}

// Validate reports whether a switch can take g.
func (g Group) Validate() error {
	if g.ID > maxPort {
		return fmt.Errorf("group %d: the id is reserved", g.ID)
	}
	if _, ok := groupTypeNames[g.Type]; !ok {
		return fmt.Errorf("group %d: type %d is not used", g.ID, g.Type)
	}
	for i, b := range g.Buckets {
		if g.Type != GroupSelect && b.Weight != 0 {
			return fmt.Errorf("group %d: bucket %d: only buckets of a select group have a weight", g.ID, i)
		}
		c := actionCheck{bucket: true}
		for _, a := range b.Actions {
			if err := c.check(a); err != nil {
				return fmt.Errorf("group %d: bucket %d: %T: %w", g.ID, i, a, err)
			}
		}
	}
	return nil
}

// Validate reports whether a switch can take m.
func (m Match) Validate() error {
	_, err := m.validate()
	return err
}

// validate is Validate, and also returns the fields that m sets.
func (m *Match) validate() (set fieldSet, err error) {
	has := m.properties()
	for f, v := range m.values {
		if has&f.needs != f.needs {
			return 0, fmt.Errorf("%s needs %s", f.word, propertyNames[f.needs])
		}
		if err := f.check(m, v); err != nil {
			return 0, fmt.Errorf("%s: %w", f.word, err)
		}
		set |= f.bit()
	}
	if m.Connection && set&connectionFields == 0 {
		return 0, fmt.Errorf("of the connection there is no field")
	}
	return set, nil
}

// check validates the value v that f has in m.
func (f *fieldInfo) check(m *Match, v Masked64) error {
	switch {
	case f.at.kind == slotPort:
		p := *member[Port](m, f.at)
		if p == InPort || p == Normal || p == Flood {
			return fmt.Errorf("no packet comes from %s", p)
		}
		return p.validate()
	case f.wide():
		return checkWide(*f.prefix(m))
	case v.Mask == 0 || v.Value&^v.Mask != 0:
		if f.at.kind == slotPrefix {
			return fmt.Errorf("%v is not an IPv4 prefix without host bits", *member[netip.Prefix](m, f.at))
		}
		return fmt.Errorf("value %#x has bits outside of its mask %#x", v.Value, v.Mask)
	case f.format.check != nil:
		return f.format.check(v)
	case v.Value > f.max:
		return fmt.Errorf("%d is above the maximum of %d", v.Value, f.max)
	}
	return nil
}

// known reports whether packets of that state belong to a connection, or begin one.
func (m Masked32) known() bool {
	const valid = CTNew | CTEst | CTRel | CTRpl
	return m.Value&valid != 0 || m.Value&CTTrk != 0 && m.Mask&CTInv != 0 && m.Value&CTInv == 0
}

func (p Port) validate() error {
	switch {
	case p.Name != "" && p.Number != 0:
		return fmt.Errorf("port %q has a number too", p.Name)
	case p.Number > maxPort && !isReserved(p):
		return fmt.Errorf("port %d is reserved", p.Number)
	}
	return nil
}
