package trace

import "kvnet/southbound/flow"

// matches reports whether the packet meets m, apart from its conjunction.
func (c *cursor) matches(m *flow.Match) bool {
	if !m.InPort.IsZero() && !c.in.is(m.InPort) {
		return false
	}
	for f, want := range m.Fields {
		if f != flow.FieldInPort && f != flow.FieldConjID && c.Get(f)&want.Mask != want.Value {
			return false
		}
	}
	for f, want := range m.IPv6Prefixes {
		if !want.Contains(c.Address(f)) {
			return false
		}
	}
	return true
}
