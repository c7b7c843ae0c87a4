// Package table has the hash index that the reconciler keeps its rules in.
package table

import (
	"iter"
	"math/bits"
	"math/rand/v2"
)

// Index is a set of pointers that are found by a hash of what they point to. It stores no keys,
// so an entry takes 11 to 17 bytes while the index grows, half of what it takes in a map. Unlike
// a map it also shrinks. It is not safe for concurrent use.
type Index[T any] struct {
	hash  func(*T) uint64
	slots []*T    // open addressing with linear probing
	tags  []uint8 // 0 for a free slot, else some bits of its hash: most probes follow no pointer
	n     int
	// salt changes with the size. Without it, adding or removing entries in the order of
	// another index would crowd them into one part of the slots.
	salt uint64
}

const minSlots = 4

// NewIndex makes an empty index. The hash of an entry must not change while it is in the index.
func NewIndex[T any](hash func(*T) uint64) *Index[T] { return &Index[T]{hash: hash} }

// Len is the number of entries. A nil index is empty.
func (x *Index[T]) Len() int {
	if x == nil {
		return 0
	}
	return x.n
}

// Find returns an entry with this hash that matches, or nil.
func (x *Index[T]) Find(hash uint64, matches func(*T) bool) *T {
	if i := x.find(hash, matches); i >= 0 {
		return x.slots[i]
	}
	return nil
}

// Add adds an entry unless it is there already.
func (x *Index[T]) Add(v *T) {
	if x.slotOf(v) >= 0 {
		return
	}
	if x.n++; 5*x.n > 4*len(x.slots) {
		x.resize(x.n * 15 / 8)
	}
	x.insert(v)
}

// Grow makes room for n entries in all, so that adding them does not resize the index again and again.
func (x *Index[T]) Grow(n int) {
	if 5*n > 4*len(x.slots) {
		x.resize(n*3/2 + 1)
	}
}

// Remove removes an entry, and reports whether it was there.
func (x *Index[T]) Remove(v *T) bool {
	free := x.slotOf(v)
	if free < 0 {
		return false
	}
	// Entries that were pushed past the slot move back, so that no probe ends too early.
	for i := x.next(free); x.tags[i] != 0; i = x.next(i) {
		if home, _ := x.home(x.hash(x.slots[i])); x.distance(home, i) >= x.distance(free, i) {
			x.slots[free], x.tags[free] = x.slots[i], x.tags[i]
			free = i
		}
	}
	x.slots[free], x.tags[free] = nil, 0
	if x.n--; len(x.slots) > minSlots && 4*x.n < len(x.slots) {
		x.resize(x.n * 15 / 8)
	}
	return true
}

// RemoveFunc removes the entries that match. For many that is cheaper than Remove, which hashes their neighbours.
func (x *Index[T]) RemoveFunc(matches func(*T) bool) {
	before := x.n
	for i, v := range x.slots {
		if v != nil && matches(v) {
			x.slots[i] = nil
			x.n--
		}
	}
	if x.n < before {
		x.resize(x.n*3/2 + 1)
	}
}

// All lists the entries that are there when the iteration begins. The index may change meanwhile.
// A nil index is empty.
func (x *Index[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		if x.Len() == 0 {
			return
		}
		entries := make([]*T, 0, x.n)
		for _, v := range x.slots {
			if v != nil {
				entries = append(entries, v)
			}
		}
		for _, v := range entries {
			if !yield(v) {
				return
			}
		}
	}
}

func (x *Index[T]) slotOf(v *T) int {
	return x.find(x.hash(v), func(w *T) bool { return w == v })
}

func (x *Index[T]) find(hash uint64, matches func(*T) bool) int {
	if x.n == 0 {
		return -1
	}
	for i, tag := x.home(hash); x.tags[i] != 0; i = x.next(i) {
		if x.tags[i] == tag && matches(x.slots[i]) {
			return i
		}
	}
	return -1
}

func (x *Index[T]) insert(v *T) {
	i, tag := x.home(x.hash(v))
	for x.tags[i] != 0 {
		i = x.next(i)
	}
	x.slots[i], x.tags[i] = v, tag
}

// resize moves the entries to new slots. Add and Remove leave a little more than half of them used.
func (x *Index[T]) resize(slots int) {
	old, size := x.slots, max(minSlots, slots)
	x.slots, x.tags, x.salt = make([]*T, size), make([]uint8, size), rand.Uint64()
	for _, v := range old {
		if v != nil {
			x.insert(v)
		}
	}
}

// home returns the first slot to probe for a hash, and its tag.
func (x *Index[T]) home(hash uint64) (slot int, tag uint8) {
	const golden = 0x9e3779b97f4a7c15
	hi, lo := bits.Mul64(hash^x.salt, golden)
	mixed := (hi ^ lo) * golden
	i, _ := bits.Mul64(mixed, uint64(len(x.slots)))
	return int(i), uint8(mixed>>16) | 1
}

func (x *Index[T]) next(i int) int {
	if i+1 == len(x.slots) {
		return 0
	}
	return i + 1
}

// distance is the number of probes from one slot to another.
func (x *Index[T]) distance(from, to int) int {
	if to < from {
		return to + len(x.slots) - from
	}
	return to - from
}
