package reconcile

import "kvnet/southbound/flow"

// key is a flow.Key in half the memory: there is one for each rule, and most of a
// flow.Match is room for addresses of any kind. Equal keys are equal values.
type key struct {
	packed   flow.PackedMatch
	priority uint16
	table    uint8
}

func packKey(table uint8, priority uint16, m *flow.Match) key {
	return key{packed: m.Pack(), priority: priority, table: table}
}

// inPort is the port that k matches.
func (k *key) inPort() flow.Port { return k.packed.InPort() }

// match is the match of k, the port by name.
func (k *key) match() flow.Match { return k.packed.Unpack() }

// repeatsKey reports whether the i-th rule has the key of the one before, which is much cheaper to find out than to pack it.
func repeatsKey(rules []flow.Rule, i int) bool {
	return i > 0 && rules[i].Table == rules[i-1].Table && rules[i].Priority == rules[i-1].Priority && rules[i].Match == rules[i-1].Match
}
