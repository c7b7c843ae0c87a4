package loadbalancer

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// Each member has as many slots as the others, but for one. When one comes, it takes its share, and
// few of the others' change hands.
func TestSlotsAreEvenAndStay(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		n := rapid.IntRange(2, 60).Draw(r, "members")
		first := netip.AddrFrom4(rapid.SampledFrom([][4]byte{{10, 0, 0, 1}, {192, 168, 7, 250}}).Draw(r, "first"))
		var members []netip.Addr
		for range n {
			members = append(members, first)
			first = first.Next()
		}
		slots := uint32(64)
		for slots < uint32(16*n) {
			slots *= 2
		}
		gone := rapid.IntRange(0, n-1).Draw(r, "gone")
		all, rest := slotsOf(members, slots), slotsOf(slices.Delete(slices.Clone(members), gone, gone+1), slots)
		count, moved := map[netip.Addr]int{}, 0
		for i, ip := range all {
			count[ip]++
			if ip != members[gone] && rest[i] != ip {
				moved++
			}
		}
		for _, ip := range members {
			if c := count[ip]; c != int(slots)/n && c != int(slots)/n+1 {
				r.Fatalf("%s has %d of %d slots, with %d members", ip, c, slots, n)
			}
		}
		if moved > int(slots)/4 {
			r.Fatalf("%d of %d slots changed hands between members that stay, with %d members", moved, slots, n)
		}
	})
}
