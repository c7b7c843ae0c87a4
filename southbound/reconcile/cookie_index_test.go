package reconcile

import (
	"math/rand/v2"
	"testing"
)

// Few cookies for several cells: a port number that passes to another port gives two cells one cookie.
func TestCookieIndexAgreesWithTwoMaps(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	x, cells := newCookieIndex(), make([]cell, 4)
	wanting, holder := map[uint64]*cell{}, map[uint64]*cell{}
	forget := func(m map[uint64]*cell, cookie uint64, c *cell) {
		if m[cookie] == c {
			delete(m, cookie)
		}
	}
	for step := range 10_000 {
		c, cookie := &cells[random.IntN(len(cells))], 1+random.Uint64N(3)
		switch random.IntN(4) {
		case 0:
			forget(wanting, c.want, c)
			x.setWant(c, 0)
		case 1:
			forget(wanting, c.want, c)
			wanting[cookie] = c
			x.setWant(c, cookie)
		case 2:
			forget(holder, c.haveCookie, c)
			holder[cookie] = c
			x.hold(c, cookie)
		case 3:
			forget(holder, c.haveCookie, c)
			x.release(c)
		}
		for k := uint64(1); k <= 3; k++ {
			if x.holder(k) != holder[k] {
				t.Fatalf("step %d: cookie %d has the wrong holder", step, k)
			}
			if got := x.wanting(k); got == nil && wanting[k] != nil || got != nil && got.want != k {
				t.Fatalf("step %d: cookie %d is wanted by %p, got %p", step, k, wanting[k], got)
			}
		}
	}
}
