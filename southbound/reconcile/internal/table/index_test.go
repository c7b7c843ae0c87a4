package table

import (
	"math/rand/v2"
	"testing"
)

type item struct{ hash uint64 }

func hashOf(x *item) uint64 { return x.hash }

func TestIndexAgreesWithAMap(t *testing.T) {
	t.Parallel()
	for _, hashes := range []uint64{1, 7, 1 << 40} { // few of them make long probes that wrap around
		random := rand.New(rand.NewPCG(1, hashes))
		items := make([]item, 300)
		for i := range items {
			items[i].hash = random.Uint64N(hashes)
		}
		x, want := NewIndex(hashOf), map[*item]bool{}
		for step := range 12_000 {
			v := &items[random.IntN(len(items))]
			if filling := step/2000%2 == 0; filling == (random.IntN(10) > 0) {
				x.Add(v)
				want[v] = true
			} else {
				if got := x.Remove(v); got != want[v] {
					t.Fatalf("step %d: Remove is %v", step, got)
				}
				delete(want, v)
			}
			v = &items[random.IntN(len(items))]
			if found := x.Find(v.hash, func(w *item) bool { return w == v }) == v; found != want[v] || x.Len() != len(want) {
				t.Fatalf("step %d: found is %v, and there are %d entries; want %v and %d", step, found, x.Len(), want[v], len(want))
			}
		}
	}
}

func TestIndexMayChangeDuringAnIterationAndShrinks(t *testing.T) {
	t.Parallel()
	x := NewIndex(hashOf)
	const n = 10_000
	for i := range uint64(n) {
		x.Add(&item{i})
	}
	if len(x.slots) > 2*n {
		t.Errorf("%d slots for %d entries", len(x.slots), n)
	}
	met := 0
	for v := range x.All() {
		if met++; !x.Remove(v) {
			t.Fatalf("entry %d was met twice", v.hash)
		}
	}
	if met != n || len(x.slots) != minSlots {
		t.Errorf("%d entries were met and %d slots are left; want %d and %d", met, len(x.slots), n, minSlots)
	}
}

func TestGrownIndexHashesNoEntryAgain(t *testing.T) {
	const n = 1000
	hashes := 0
	x := NewIndex(func(v *item) uint64 { hashes++; return v.hash })
	x.Grow(n)
	for i := range uint64(n) {
		x.Add(&item{hash: i})
	}
	if x.Len() != n || hashes > 2*n { // to look for it, and to insert it
		t.Errorf("%d entries took %d hashes", x.Len(), hashes)
	}
}
