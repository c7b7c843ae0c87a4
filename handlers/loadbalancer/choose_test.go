package loadbalancer

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvnet/southbound/flow"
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

// dealt returns how many hash values Open vSwitch gives each bucket (group_setup_dp_hash_table), or nil where it
// needs more than 256 and hashes each connection by itself.
func dealt(buckets []flow.Bucket) []int {
	total, lightest := 0, 1<<16
	weight := func(i int) int { return max(1, int(buckets[i].Weight)) }
	for i := range buckets {
		total, lightest = total+weight(i), min(lightest, weight(i))
	}
	values := 16
	for values*lightest < total {
		values *= 2
	}
	if values > 256 {
		return nil
	}
	got := make([]int, len(buckets))
	for range values { // Webster's method
		best := 0
		for i := range buckets {
			if weight(i)*(2*got[best]+1) > weight(best)*(2*got[i]+1) {
				best = i
			}
		}
		got[best]++
	}
	return got
}

func TestEveryMemberGetsItsShare(t *testing.T) {
	for n := 1; n <= 256; n++ {
		var buckets []flow.Bucket
		for i := range n {
			buckets = append(buckets, flow.Bucket{Weight: 1, Actions: []flow.Action{flow.Load{Field: flow.FieldReg2, Value: uint64(i)}}})
		}
		buckets = evenly(buckets)
		shares, total := make([]int, n), 0
		for i, values := range dealt(buckets) {
			shares[buckets[i].Actions[0].(flow.Load).Value] += values
			total += values
		}
		if n <= 64 && total == 0 {
			t.Errorf("%d members need an upcall for each connection", n)
		}
		if n > 21 && n <= 64 {
			if total < 4*n && n != 32 && n != 64 || slices.Max(shares) > slices.Min(shares)+1 {
				t.Errorf("%d members get %v hash values, want four or more, and a difference of one at most", n, shares)
			}
		} else if 10*n*slices.Max(shares) > 11*total || 10*n*slices.Min(shares) < 9*total {
			t.Errorf("%d members get %v hash values", n, shares)
		}
	}
}
