package flow

// Overlaps reports whether there may be a packet that both m and o match. Ports are
// told apart by name or number as they stand, and packets without VLAN tag, of an
// unknown protocol and so on count as possible.
func (m Match) Overlaps(o Match) bool {
	for f, ours := range m.values {
		theirs, ok := f.get(&o)
		if ok && f.wide() {
			if !f.prefix(&m).Overlaps(*f.prefix(&o)) {
				return false
			}
		} else if a, b := f.wireValue(ours), f.wireValue(theirs); ok && (a.Value^b.Value)&a.Mask&b.Mask != 0 {
			return false
		}
	}
	return same(m.InPort, o.InPort) // the name is not part of the field's value
}

// same reports whether two exact fields, either of which may match anything, allow
// one value.
func same[T comparable](a, b T) bool {
	var anything T
	return a == b || a == anything || b == anything
}

// Ambiguous finds pairs of different rules with one table and priority that may match
// the same packet and do different things with it: OpenFlow leaves open which of
// the two counts. Rules with equal keys are no such pair, as a switch holds only one
// of them.
func Ambiguous(rules []Rule) (pairs [][2]Rule) {
	type place struct {
		sw       uint64
		table    uint8
		priority uint16
	}
	places := map[place][]Rule{}
	for _, r := range rules {
		p := place{uint64(r.Switch), r.Table, r.Priority}
		for _, o := range places[p] {
			if r.Match != o.Match && r.Match.Overlaps(o.Match) && !r.SameEffect(o) && !r.conjoined(o) {
				pairs = append(pairs, [2]Rule{o, r})
			}
		}
		places[p] = append(places[p], r)
	}
	return pairs
}

// conjoined reports whether a packet may well match both rules, because they are parts of
// conjunctions, or one is and the other is what a conjunction leads to.
func (r Rule) conjoined(o Rule) bool {
	return r.IsClause() && (o.IsClause() || o.Match.ConjID != 0) || o.IsClause() && r.Match.ConjID != 0
}

// IsClause reports whether r is a clause of conjunctions. Such rules add up if they have the same key.
func (r Rule) IsClause() bool {
	if len(r.Actions) == 0 {
		return false
	}
	_, ok := r.Actions[0].(Conjunction)
	return ok
}
