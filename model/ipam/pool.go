package ipam

import (
	"maps"
	"math"
	"math/bits"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"kvnet/internal/dedup"
)

// Hosts returns the addresses of a prefix that a host can have: all but the first, which is the network
// or subnet-router anycast address, and IPv4's broadcast address. A point-to-point prefix has neither
// (RFC 3021, RFC 6164).
func Hosts(p netip.Prefix) netipx.IPRange {
	all := netipx.RangeOfPrefix(p)
	switch {
	case !all.IsValid() || p.Addr().BitLen()-p.Bits() <= 1:
		return all
	case p.Addr().Is4():
		return netipx.IPRangeFrom(all.From().Next(), all.To().Prev())
	}
	return netipx.IPRangeFrom(all.From().Next(), all.To())
}

// Pool is a range of addresses to allocate from. The zero Pool is empty.
type Pool struct {
	span  netipx.IPRange // as configured, within the prefix; it decides where a search starts
	hosts netipx.IPRange // the part of span that can be allocated
	// prefix6 is set by WithIPv6.
	prefix6 netip.Prefix
	index   *Index
	space   []string
	// excluded has the bitmaps of further addresses that are not free, by the base of their block.
	excluded map[netip.Addr]uint64
}

// NewPool returns the pool of a prefix's host addresses between two ends, in either order. All are free.
func NewPool(prefix netip.Prefix, start, end netip.Addr) Pool {
	if end.Less(start) {
		start, end = end, start
	}
	span := intersect(netipx.IPRangeFrom(start, end), netipx.RangeOfPrefix(prefix))
	return Pool{span: span, hosts: intersect(span, Hosts(prefix)), excluded: map[netip.Addr]uint64{}}
}

func intersect(a, b netipx.IPRange) netipx.IPRange {
	if !a.Overlaps(b) {
		return netipx.IPRange{}
	}
	from, to := a.From(), a.To()
	if from.Less(b.From()) {
		from = b.From()
	}
	if b.To().Less(to) {
		to = b.To()
	}
	return netipx.IPRangeFrom(from, to)
}

// In returns a copy of the pool in which no address is free that has a holder in the networks of a space.
func (p Pool) In(x *Index, space []string) Pool {
	p.index, p.space, p.excluded = x, space, maps.Clone(p.excluded)
	return p
}

// WithIPv6 returns an IPv4 pool in which an address is free only if it is also free as the last 32 bits of a prefix, which
// may be invalid.
func (p Pool) WithIPv6(prefix netip.Prefix) Pool {
	p.prefix6 = prefix
	return p
}

// forms returns an address of the pool, followed by its IPv6 form if it has one.
func (p Pool) forms(ip netip.Addr) []netip.Addr {
	if !p.prefix6.IsValid() || !ip.Is4() {
		return []netip.Addr{ip}
	}
	hi, _ := halves(p.prefix6.Addr())
	_, lo := halves(ip)
	return []netip.Addr{ip, join(hi, lo&math.MaxUint32, false)}
}

// ranges returns the pool's Range in each of its forms.
func (p Pool) ranges() (out []netipx.IPRange) {
	last := p.forms(p.hosts.To())
	for i, first := range p.forms(p.hosts.From()) {
		out = append(out, netipx.IPRangeFrom(first, last[i]))
	}
	return out
}

// IsUsedIn reports whether an address of the pool has a holder in a network.
func (p Pool) IsUsedIn(x *Index, network string) bool {
	return slices.ContainsFunc(p.ranges(), func(r netipx.IPRange) bool { return x.Uses(network, r) })
}

// Range returns the addresses that the pool can allocate, free or not. It is invalid if there are none.
func (p Pool) Range() netipx.IPRange { return p.hosts }

// Size returns the length of the configured range within the prefix, or math.MaxUint64 if it is longer.
func (p Pool) Size() uint64 {
	if !p.span.IsValid() {
		return 0
	}
	return count(p.span.From(), p.span.To())
}

// Exclude marks an address as not free, in this pool alone.
func (p Pool) Exclude(ip netip.Addr) {
	if p.hosts.Contains(ip) {
		base, bit := split(ip)
		p.excluded[base] |= bit
	}
}

// Free returns the number of free addresses. It counts down from math.MaxUint64 in a larger pool.
func (p Pool) Free() uint64 {
	if !p.hosts.IsValid() {
		return 0
	}
	used := maps.Clone(p.excluded)
	start, _ := split(p.hosts.From())
	for _, r := range p.ranges() {
		first, _ := split(r.From())
		for _, network := range p.space {
			for b := range treesOf(p.index).blocks.Ascend(block{network: network, base: first}) {
				if b.network != network || r.To().Less(b.base) {
					break
				}
				base := b.base
				if r != p.hosts { // the IPv6 form
					base = add(start, count(first, base)-1)
				}
				used[base] |= b.used & mask(b.base, r)
			}
		}
	}
	free := count(p.hosts.From(), p.hosts.To())
	for _, bitmap := range used {
		free -= uint64(bits.OnesCount64(bitmap))
	}
	return free
}

// Next returns the first free address at or after an offset, which wraps around at the end of the pool.
// It reads only the blocks up to that address, however large the pool is.
func (p Pool) Next(offset uint64) (ip netip.Addr, ok bool) {
	if !p.hosts.IsValid() {
		return ip, false
	}
	start := add(p.span.From(), offset%p.Size())
	if ip, ok = p.firstFree(netipx.IPRangeFrom(start, p.span.To())); ok {
		return ip, true
	}
	return p.firstFree(netipx.IPRangeFrom(p.span.From(), start))
}

func (p Pool) firstFree(r netipx.IPRange) (netip.Addr, bool) {
	if r = intersect(r, p.hosts); !r.IsValid() {
		return netip.Addr{}, false
	}
	last, _ := split(r.To())
	for base, _ := split(r.From()); ; base = add(base, blockSize) {
		free := mask(base, r) &^ p.excluded[base]
		for _, form := range p.forms(base) {
			for _, network := range p.space {
				free &^= treesOf(p.index).blocks.Get(block{network: network, base: form}).used
			}
		}
		if free != 0 {
			return add(base, uint64(bits.TrailingZeros64(free))), true
		}
		if base == last {
			return netip.Addr{}, false
		}
	}
}

// mask returns the bits of a block's addresses in a range that overlaps the block.
func mask(base netip.Addr, r netipx.IPRange) uint64 {
	m := uint64(math.MaxUint64)
	if first, bit := split(r.From()); first == base {
		m &^= bit - 1
	}
	if last, bit := split(r.To()); last == base {
		m &= bit | (bit - 1)
	}
	return m
}

// Covers reports whether outer contains all of inner.
func Covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// PrefixKeys returns the keys under which an index keeps prefixes.
func PrefixKeys(list ...netip.Prefix) []string { return prefixKeys(list, "<", "=") }

// OverlapKeys returns the keys under which such an index has all that overlap p, and some of their neighbours.
func OverlapKeys(p netip.Prefix) []string { return prefixKeys([]netip.Prefix{p}, "=", "<") }

// prefixKeys rounds each prefix to whole bytes. It marks that with last, and it and all shorter ones with each.
func prefixKeys(list []netip.Prefix, each, last string) (keys []string) {
	for _, p := range list {
		for n := 0; 8*n <= p.Bits(); n++ {
			outer := netip.PrefixFrom(p.Addr(), 8*n).Masked().String()
			if keys = append(keys, each+outer); n == p.Bits()/8 {
				keys = append(keys, last+outer)
			}
		}
	}
	return dedup.List(keys)
}

// FreePrefix returns the first prefix of a length that lies inside one of the granted ones and overlaps none that is used.
func FreePrefix(granted, used []netip.Prefix, bits int) (netip.Prefix, bool) {
	var b netipx.IPSetBuilder
	for _, p := range granted {
		if p.Bits() <= bits {
			b.AddPrefix(p)
		}
	}
	for _, p := range used {
		b.RemovePrefix(p)
	}
	free, _ := b.IPSet() // it fails only for invalid prefixes
	for _, p := range free.Prefixes() {
		if p.Bits() <= bits && bits <= p.Addr().BitLen() {
			return netip.PrefixFrom(p.Addr(), bits), true
		}
	}
	return netip.Prefix{}, false
}
