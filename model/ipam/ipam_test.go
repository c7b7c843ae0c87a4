package ipam

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var addr = netip.MustParseAddr

func TestAPoolHasTheHostAddressesOfItsPrefix(t *testing.T) {
	t.Parallel()
	const top = "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"
	for _, c := range []struct {
		prefix, start, end, want string
		free                     uint64
	}{
		{"10.0.0.0/24", "10.0.0.0", "10.0.9.9", "10.0.0.1-10.0.0.254", 254},
		{"10.0.0.0/24", "10.0.0.9", "10.0.0.5", "10.0.0.5-10.0.0.9", 5},
		{"10.0.0.8/31", "10.0.0.0", "10.0.0.255", "10.0.0.8-10.0.0.9", 2},
		{"0.0.0.0/0", "0.0.0.0", "255.255.255.255", "0.0.0.1-255.255.255.254", 1<<32 - 2},
		{"10.0.0.0/24", "10.0.0.255", "10.0.1.9", "zero IPRange", 0},
		{"10.0.0.0/24", "fd00::1", "fd00::9", "zero IPRange", 0},
		{"10.0.0.0/24", "10.0.0.1", "fd00::9", "zero IPRange", 0},
		{"fd00::/120", "::", top, "fd00::1-fd00::ff", 255},
		{"fd00::/127", "::", top, "fd00::-fd00::1", 2},
		{"fd00::/64", "::", top, "fd00::1-fd00::ffff:ffff:ffff:ffff", math.MaxUint64},
		{"::/0", "::", top, "::1-" + top, math.MaxUint64},
	} {
		p := NewPool(netip.MustParsePrefix(c.prefix), addr(c.start), addr(c.end))
		if got := p.Range().String(); got != c.want || p.Free() != c.free {
			t.Errorf("%+v: got %s with %d free", c, got, p.Free())
		}
		for _, offset := range []uint64{0, 1 << 63, math.MaxUint64 - 1, math.MaxUint64} {
			if ip, ok := p.Next(offset); ok != (c.free > 0) || ok && !p.Range().Contains(ip) {
				t.Errorf("%+v: offset %d gives %s", c, offset, ip)
			}
		}
	}
}

func TestASearchWrapsAroundInASlash64(t *testing.T) {
	t.Parallel()
	last := addr("fd00::ffff:ffff:ffff:ffff")
	x := NewIndex().Update(nil, []Holder{{"a", last.Prev(), Port, "1"}, {"b", last, SNAT, "2"}, {"a", addr("fd00::1"), Gateway, "a"}})
	p := NewPool(netip.MustParsePrefix("fd00::/64"), addr("fd00::"), last).In(x, []string{"a", "b"})
	if ip, _ := p.Next(math.MaxUint64 - 1); ip != addr("fd00::2") || p.Free() != math.MaxUint64-3 {
		t.Errorf("got %s of %d free addresses", ip, p.Free())
	}
}

// The pools cross blocks, the 64-bit halves of an address, and end at the last address of their family.
func TestEveryVersionOfAnIndexAgreesWithAList(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		site := rapid.SampledFrom([][2]string{
			{"10.0.0.0/8", "10.0.0.200"}, {"0.0.0.0/0", "255.255.255.96"},
			{"fd00::/48", "fd00::ffff:ffff:ffff:ffb0"}, {"::/0", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ff60"},
		}).Draw(t, "site")
		all := []netip.Addr{addr(site[1])}
		for len(all) < 160 {
			all = append(all, all[len(all)-1].Next())
		}
		position := rapid.IntRange(0, len(all)-1)
		run := func() (out []Holder) {
			h := Holder{Network: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "network"), Role: Role(rapid.IntRange(0, 1).Draw(t, "role"))}
			from := position.Draw(t, "from")
			for _, h.Addr = range all[from:min(len(all), from+position.Draw(t, "length"))] {
				out = append(out, h)
			}
			return out
		}
		versions, lists := []*Index{NewIndex()}, [][]Holder{nil}
		for i := range rapid.IntRange(1, 6).Draw(t, "updates") {
			released, added := run(), run()
			kept := slices.DeleteFunc(slices.Clone(lists[i]), func(h Holder) bool {
				return slices.Contains(released, h) || slices.Contains(added, h)
			})
			versions, lists = append(versions, versions[i].Update(released, added)), append(lists, append(kept, added...))
		}
		a, b := position.Draw(t, "start"), position.Draw(t, "end")
		span, space := all[min(a, b):max(a, b)+1], []string{"a", "c"}
		for i, x := range versions {
			holders := map[netip.Addr]int{}
			for _, h := range lists[i] {
				if h.Network != "b" {
					holders[h.Addr]++
				}
			}
			p, excluded := NewPool(netip.MustParsePrefix(site[0]), all[a], all[b]).In(x, space), all[position.Draw(t, "excluded")]
			p.Exclude(excluded)
			offset := rapid.Uint64().Draw(t, "offset")
			start := offset % uint64(len(span))
			var free []netip.Addr
			for _, ip := range slices.Concat(span[start:], span[:start]) {
				if got := slices.Collect(x.Holders(space, ip)); len(got) != holders[ip] {
					t.Fatalf("%s has the holders %v, want %d", ip, got, holders[ip])
				}
				if holders[ip] == 0 && ip != excluded && ip != addr("255.255.255.255") {
					free = append(free, ip)
				}
			}
			if got, ok := p.Next(offset); p.Free() != uint64(len(free)) || ok != (len(free) > 0) || ok && got != free[0] {
				t.Fatalf("got %s of %d free addresses, want the first of %v", got, p.Free(), free)
			}
		}
	})
}

func TestWhichHoldersExcludeEachOther(t *testing.T) {
	t.Parallel()
	// x: always; o: only in different networks.
	table := [...]string{
		Port:     "xxxxo..",
		SNAT:     "xxxxoxx",
		VIP:      "xxxxoxx",
		Floating: "xxxxoxx",
		Allowed:  "oooo...",
		Gateway:  ".xxx...",
		NextHop:  ".xxx...",
	}
	for a, row := range table {
		h := Holder{Network: "n", Role: Role(a), Key: "1"}
		for b, want := range row {
			inside, across := h.Conflicts(Holder{Network: "n", Role: Role(b), Key: "2"}), h.Conflicts(Holder{Network: "m", Role: Role(b), Key: "2"})
			if inside != (want == 'x') || across != (want != '.') {
				t.Errorf("%s and %s: %t in one network, %t in two", Role(a), Role(b), inside, across)
			}
		}
		if h.Conflicts(Holder{Network: "m", Role: h.Role, Key: h.Key}) {
			t.Errorf("%s conflicts with itself", h.Role)
		}
	}
}

// BenchmarkFillAPool reports the cost of allocating all of 10,000 addresses divided by that for 1,000. Two
// networks take turns, and 100 more requests find the pool full.
func BenchmarkFillAPool(b *testing.B) {
	var took [2]time.Duration
	space := []string{"a", "b"}
	for b.Loop() {
		for i, n := range []uint64{1000, 10_000} {
			began, x := time.Now(), NewIndex()
			pool := NewPool(netip.MustParsePrefix("10.0.0.0/16"), addr("10.0.0.1"), add(addr("10.0.0.0"), n))
			for j := range n + 100 {
				ip, ok := pool.In(x, space).Next(j * 0x9e3779b97f4a7c15)
				if ok != (j < n) {
					b.Fatalf("request %d of %d got %s", j, n, ip)
				}
				if ok {
					x = x.Update(nil, []Holder{{space[j%2], ip, Port, fmt.Sprint(j)}})
				}
			}
			took[i] += time.Since(began)
		}
	}
	b.ReportMetric(float64(took[1])/float64(took[0]), "large/small")
}

func TestOverlappingPrefixesShareAKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.SampledFrom([]int{4, 16}).Draw(t, "size")
		ip, _ := netip.AddrFromSlice(rapid.SliceOfN(rapid.Byte(), size, size).Draw(t, "address"))
		bits := rapid.IntRange(0, 8*size)
		stored, asked := netip.PrefixFrom(ip, bits.Draw(t, "stored")).Masked(), netip.PrefixFrom(ip, bits.Draw(t, "asked")).Masked()
		if !slices.ContainsFunc(OverlapKeys(asked), func(key string) bool { return slices.Contains(PrefixKeys(stored), key) }) {
			t.Fatalf("%s does not find %s", asked, stored)
		}
	})
}
