package ruleset

import "slices"

// GroupIDs yields the ids of the block's groups.
func (b *Block) GroupIDs(yield func(uint32) bool) {
	for _, g := range b.groups() {
		if !yield(g.ID) {
			return
		}
	}
}

// Blocks yields the blocks of all sets. One with both rules and groups comes twice.
func (v Version) Blocks(yield func(*Block) bool) {
	for _, s := range v.sets {
		for _, index := range [...]int{byKey, byGroup} {
			if !s.indexes[index].each(func(e Rule) bool { return e.offset > 0 || yield(e.block) }) {
				return
			}
		}
	}
}

// each visits all entries, and reports whether visit has always returned true.
func (t *trie) each(visit func(Rule) bool) bool {
	if t == nil {
		return true
	}
	if t.children != nil {
		return !slices.ContainsFunc(t.children[:], func(c *trie) bool { return !c.each(visit) })
	}
	return !slices.ContainsFunc(t.entries, func(e Rule) bool { return !visit(e) })
}
