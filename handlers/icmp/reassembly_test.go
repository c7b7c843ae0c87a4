package icmp

import (
	"bytes"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"pgregory.net/rapid"

	"kvnet/model"
)

var (
	routerA, routerB = model.MAC{2, 0, 0, 0, 0, 1}, model.MAC{2, 0, 0, 0, 0, 2}
	start            = time.Unix(1000, 0)
)

func first(id uint16) header.IPv4 { return middle(id, 0, 1480) }

func middle(id uint16, offset, length int) header.IPv4 {
	return spec{src: remote, dst: vm, id: id, offset: offset, payload: data(length), flags: layers.IPv4MoreFragments}.build()
}

func last(id uint16, offset, length int) header.IPv4 {
	return spec{src: remote, dst: vm, id: id, offset: offset, payload: data(length)}.build()
}

// held returns how many bytes wait.
func (r *reassembly) held() (n int) {
	for _, datagrams := range r.routers {
		for _, p := range datagrams {
			for _, f := range p.fragments {
				n += len(f)
			}
		}
	}
	return n
}

func TestFragmentsAreJoinedInAnyOrderDespiteDuplicates(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		whole := datagram(remote, vm, rapid.IntRange(1501, 0xffff).Draw(t, "length"), 0)
		pieces := rapid.Permutation(fragment(whole, 1500)).Draw(t, "order")
		var r reassembly
		for _, piece := range pieces[1:] {
			for range rapid.IntRange(1, 2).Draw(t, "copies") {
				if r.add(routerA, piece, 1400, start) != nil {
					t.Fatal("complete without a fragment")
				}
			}
		}
		got := r.add(routerA, pieces[0], 1400, start)
		if got == nil || got.More() || got.FragmentOffset() != 0 || !bytes.Equal(got.Payload(), whole.Payload()) || r.held() != 0 {
			t.Fatalf("%d bytes of %d, and %d are still held", len(got), len(whole), r.held())
		}
	})
}

func TestADatagramGetsAnotherIDOnlyIfTheSwitchHasForwardedAPart(t *testing.T) {
	t.Parallel()
	for length, same := range map[int]bool{1380: false, 1381: true} {
		var r reassembly
		r.add(routerA, first(7), 1400, start)
		if id := r.add(routerA, last(7, 1480, length), 1400, start).ID(); (id == 7) != same {
			t.Errorf("with a last fragment of %d bytes the id is %d", 20+length, id)
		}
	}
}

func TestFragmentsThatDoNotBelongTogetherAreNotJoined(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		router model.MAC
		second header.IPv4
		after  time.Duration
	}{
		"of another router":  {routerB, last(7, 1480, 100), 0},
		"another id":         {routerA, last(8, 1480, 100), 0},
		"another sender":     {routerA, spec{src: otherVM, dst: vm, id: 7, offset: 1480, payload: data(100)}.build(), 0},
		"a gap":              {routerA, last(7, 1488, 100), 0},
		"an overlap":         {routerA, last(7, 1472, 100), 0},
		"no last one":        {routerA, middle(7, 1480, 96), 0},
		"above 65,535 bytes": {routerA, last(7, 1480, 64100), 0},
		"too late":           {routerA, last(7, 1480, 100), reassemblyTimeout + 1},
	} {
		var r reassembly
		r.add(routerA, first(7), 1400, start)
		if got := r.add(c.router, c.second, 1400, start.Add(c.after)); got != nil {
			t.Errorf("%s: a datagram of %d bytes", name, len(got))
		}
	}
}

func TestARouterWithManyDatagramsLosesOnlyItsOwnOldest(t *testing.T) {
	t.Parallel()
	var r reassembly
	r.add(routerB, first(0), 1400, start)
	for id := range uint16(datagramsAtOnce + 1) {
		r.add(routerA, first(id), 1400, start.Add(time.Duration(id+1)))
	}
	completes := func(router model.MAC, id uint16) bool {
		return r.add(router, last(id, 1480, 8), 1400, start.Add(time.Millisecond)) != nil
	}
	if second, oldest, other := completes(routerA, 1), completes(routerA, 0), completes(routerB, 0); !second || oldest || !other {
		t.Errorf("complete: its second %t, its oldest %t, the other router's %t", second, oldest, other)
	}
}

func TestOverlappingFragmentsTakeBoundedMemory(t *testing.T) {
	t.Parallel()
	for _, length := range []int{8, 9000} {
		var r reassembly
		most := 0
		for id := range uint16(2 * datagramsAtOnce) {
			for i := range 2 * fragmentsOfOne {
				r.add(routerA, middle(id, 8*i, length), 1400, start)
			}
			most = max(most, r.held())
		}
		if limit := datagramsAtOnce * min(fragmentsOfOne*(20+length), fragmentsOfOne*20+0xffff); most > limit {
			t.Errorf("fragments of %d bytes take %d, of at most %d", length, most, limit)
		}
		r.add(routerB, first(1), 1400, start.Add(reassemblyTimeout+1))
		if r.held() != 1500 || len(r.routers) != 1 {
			t.Errorf("after the timeout %d bytes of %d routers are held", r.held(), len(r.routers))
		}
	}
}
