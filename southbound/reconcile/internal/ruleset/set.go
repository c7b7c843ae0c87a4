package ruleset

import (
	"cmp"
	"math/bits"
	"slices"
)

// The indexes of a set. Only the entries of the first refer to a record.
const (
	byKey   = iota
	byGroup // the offset is the position among the block's groups
	byUse   // blocks, by each port that they name and each group that they forward to
	byZone  // blocks
	indexCount
)

// spread turns consecutive numbers into hashes, and back.
func spread(n uint32) uint32 { return bits.Reverse32(n) }

// SetID identifies a set through all its changes.
type SetID uint64

// OwnSet is the id of the set with a switch's own rules.
const OwnSet SetID = 0

// Set is an immutable collection of blocks.
type Set struct {
	id      SetID
	indexes [indexCount]*trie
}

// NewSet returns an empty set.
func NewSet(id SetID) *Set { return &Set{id: id} }

// Empty reports whether the set has neither rules nor groups.
func (s *Set) Empty() bool { return s.indexes[byKey] == nil && s.indexes[byGroup] == nil }

// Cleared returns the set without its blocks.
func (s *Set) Cleared() *Set { return NewSet(s.id) }

// Edit returns the set without some of its blocks, and with others. It reports whether an owner
// gives up a key or a group, which a switch may then have to delete.
func (s *Set) Edit(removed, added []*Block) (next *Set, shrinks bool) {
	from := entriesOf(removed)
	to := entriesOf(added)
	next = NewSet(s.id)
	for i, index := range s.indexes {
		next.indexes[i] = index.edit(from[i], to[i], 0)
	}
	return next, !covers(to[byKey], from[byKey]) || !covers(to[byGroup], from[byGroup])
}

func covers(all, some []Rule) bool {
	for _, e := range all {
		if len(some) > 0 && compareEntries(some[0], e) == 0 {
			some = some[1:]
		}
	}
	return len(some) == 0
}

// entriesOf returns the sorted entries of some blocks for each index.
func entriesOf(blocks []*Block) (entries [indexCount][]Rule) {
	var hashes [indexCount][]uint32 // of one block
	for _, b := range blocks {
		for r := range b.Rules() {
			entries[byKey] = append(entries[byKey], r)
			if _, inPort := r.record().match(); inPort != "" {
				hashes[byUse] = append(hashes[byUse], hashOf(inPort))
			}
			for kind, value := range r.record().eachRef {
				switch kind {
				case refPort32, refPort16:
					hashes[byUse] = append(hashes[byUse], hashOf(value[2:]))
				case refGroup:
					hashes[byUse] = append(hashes[byUse], spread(uint32At(value, 0)))
				case refZone:
					hashes[byZone] = append(hashes[byZone], spread(uint32(uint16At(value, 0))))
				}
			}
		}
		for i, g := range b.groups() {
			entries[byGroup] = append(entries[byGroup], Rule{hash: spread(g.ID), offset: uint32(i), block: b})
			for _, name := range g.ports {
				hashes[byUse] = append(hashes[byUse], hashOf(name))
			}
		}
		for i := range hashes {
			for _, h := range distinct(hashes[i]) {
				entries[i] = append(entries[i], Rule{hash: h, block: b})
			}
			hashes[i] = hashes[i][:0]
		}
	}
	for i := range entries {
		slices.SortFunc(entries[i], compareEntries)
	}
	return entries
}

func distinct[T cmp.Ordered](list []T) []T {
	slices.Sort(list)
	return slices.Compact(list)
}

// ChangedZones returns the conntrack zones of the blocks that only one of two sets has.
func (s *Set) ChangedZones(from *Set) (zones []uint16) {
	for _, h := range distinct(appendChanged(nil, from.indexes[byZone], s.indexes[byZone], identical)) {
		zones = append(zones, uint16(spread(h)))
	}
	return zones
}

func identical(a, b Rule) bool { return a == b }

// Version is all that one switch should have. The zero value is empty.
type Version struct {
	// Number orders the versions of all switches.
	Number uint64
	sets   []*Set // by id; none is empty
}

// With returns a version in which some sets are added or replaced. An empty set is removed.
func (v Version) With(number uint64, sets ...*Set) Version {
	next := slices.Clone(v.sets)
	for _, s := range sets {
		i, found := slices.BinarySearchFunc(next, s.id, func(x *Set, id SetID) int { return cmp.Compare(x.id, id) })
		switch {
		case found && s.Empty():
			next = slices.Delete(next, i, i+1)
		case found:
			next[i] = s
		case !s.Empty():
			next = slices.Insert(next, i, s)
		}
	}
	return Version{Number: number, sets: next}
}

// Own returns the set with the switch's own rules.
func (v Version) Own() *Set {
	if len(v.sets) > 0 && v.sets[0].id == OwnSet {
		return v.sets[0]
	}
	return noOwnRules
}

var noOwnRules = NewSet(OwnSet)

// Empty reports whether nothing is wanted.
func (v Version) Empty() bool { return len(v.sets) == 0 }

// Len counts the rules of all owners. The switch may get fewer.
func (v Version) Len() (n int) {
	for _, s := range v.sets {
		n += s.indexes[byKey].len()
	}
	return n
}

// UsesZone reports whether a rule uses a conntrack zone.
func (v Version) UsesZone(zone uint16) bool {
	return len(v.find(byZone, []uint32{spread(uint32(zone))})) > 0
}

func (v Version) find(index int, hashes []uint32) (out []Rule) {
	if len(hashes) == 0 {
		return nil
	}
	for _, s := range v.sets {
		out = s.indexes[index].appendFound(out, hashes, 0)
	}
	return out
}
