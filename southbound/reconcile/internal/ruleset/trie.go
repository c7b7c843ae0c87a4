package ruleset

import (
	"cmp"
	"slices"
)

const (
	fanoutBits = 4
	fanout     = 1 << fanoutBits
	hashLevels = 32 / fanoutBits
	maxLeaf    = 128
)

// trie is a persistent hash trie; nil is empty. It is ordered by an entry's hash and then by that of its owner,
// so that thousands of owners with the same rule do not end up in one leaf.
type trie struct {
	size     int
	entries  []Rule         // of a leaf
	children *[fanout]*trie // nil in a leaf
}

func compareEntries(a, b Rule) int {
	if a.hash != b.hash {
		return cmp.Compare(a.hash, b.hash)
	}
	return cmp.Compare(a.block.ownerHash, b.block.ownerHash)
}

func digit(hash uint32, level int) int { return int(hash << (level * fanoutBits) >> (32 - fanoutBits)) }

// cut splits sorted entries after those that belong to a child.
func cut(entries []Rule, level, child int) (own, rest []Rule) {
	for i, e := range entries {
		hash := e.hash
		if level >= hashLevels {
			hash = e.block.ownerHash
		}
		if digit(hash, level%hashLevels) != child {
			return entries[:i], entries[i:]
		}
	}
	return entries, nil
}

func (t *trie) len() int {
	if t == nil {
		return 0
	}
	return t.size
}

// edit returns a trie without some of t's entries, and with others. Both lists are sorted.
func (t *trie) edit(removed, added []Rule, level int) *trie {
	size := t.len() - len(removed) + len(added)
	switch {
	case len(removed)+len(added) == 0:
		return t
	case size == 0:
		return nil
	case size <= maxLeaf || level == 2*hashLevels:
		return &trie{size: size, entries: merge(t.flatten(), removed, added)}
	}
	var children [fanout]*trie
	if t != nil && t.children != nil {
		children = *t.children
	} else if t != nil {
		added = merge(t.entries, removed, added)
		removed = nil
	}
	for i := range children {
		var from, to []Rule
		from, removed = cut(removed, level, i)
		to, added = cut(added, level, i)
		children[i] = children[i].edit(from, to, level+1)
	}
	return &trie{size: size, children: &children}
}

func merge(entries, removed, added []Rule) []Rule {
	out := make([]Rule, 0, len(entries)-len(removed)+len(added))
	for _, e := range entries {
		for len(added) > 0 && compareEntries(added[0], e) < 0 {
			out = append(out, added[0])
			added = added[1:]
		}
		for len(removed) > 0 && compareEntries(removed[0], e) < 0 {
			removed = removed[1:]
		}
		ties := 0
		for ties < len(removed) && compareEntries(removed[ties], e) == 0 {
			ties++
		}
		if !slices.Contains(removed[:ties], e) {
			out = append(out, e)
		}
	}
	return append(out, added...)
}

// flatten returns all entries in order. They must not be modified.
func (t *trie) flatten() []Rule {
	if t != nil && t.children == nil {
		return t.entries
	}
	return t.appendAll(make([]Rule, 0, t.len()))
}

func (t *trie) appendAll(out []Rule) []Rule {
	if t == nil {
		return out
	}
	if t.children != nil {
		for _, c := range t.children {
			out = c.appendAll(out)
		}
	}
	return append(out, t.entries...)
}

// appendFound appends the entries that have one of some sorted, distinct hashes.
func (t *trie) appendFound(out []Rule, hashes []uint32, level int) []Rule {
	switch {
	case t == nil || len(hashes) == 0:
	case level == hashLevels:
		out = t.appendAll(out)
	case t.children != nil:
		for len(hashes) > 0 {
			child := digit(hashes[0], level)
			n, _ := slices.BinarySearchFunc(hashes, child+1, func(h uint32, next int) int { return digit(h, level) - next })
			out = t.children[child].appendFound(out, hashes[:n], level+1)
			hashes = hashes[n:]
		}
	case len(hashes) < len(t.entries):
		for _, h := range hashes {
			i, _ := slices.BinarySearchFunc(t.entries, h, func(e Rule, h uint32) int { return cmp.Compare(e.hash, h) })
			for ; i < len(t.entries) && t.entries[i].hash == h; i++ {
				out = append(out, t.entries[i])
			}
		}
	default:
		for _, e := range t.entries {
			if _, ok := slices.BinarySearch(hashes, e.hash); ok {
				out = append(out, e)
			}
		}
	}
	return out
}

// appendChanged appends the hashes whose entries differ, some more than once. It skips the nodes that both tries share.
func appendChanged(out []uint32, from, to *trie, equal func(a, b Rule) bool) []uint32 {
	if from == to {
		return out
	}
	if from != nil && to != nil && from.children != nil && to.children != nil {
		for i := range fanout {
			out = appendChanged(out, from.children[i], to.children[i], equal)
		}
		return out
	}
	old := from.flatten()
	for _, e := range to.flatten() {
		for len(old) > 0 && old[0] != e && compareEntries(old[0], e) < 0 {
			out = append(out, old[0].hash)
			old = old[1:]
		}
		if len(old) > 0 && old[0].hash == e.hash && equal(old[0], e) {
			old = old[1:]
		} else {
			out = append(out, e.hash)
		}
	}
	for _, e := range old {
		out = append(out, e.hash)
	}
	return out
}
