package securitygroup

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// addressSet has the fewest prefixes that cover some addresses, in order. It is not modified, so facts can share it.
type addressSet []netip.Prefix

func setFrom(b *netipx.IPSetBuilder) addressSet {
	set, _ := b.IPSet() // the error only lists invalid addresses and prefixes, which stand for none
	return set.Prefixes()
}

func setOf(prefixes ...netip.Prefix) addressSet { return addressSet(nil).plus(prefixes) }

func (s addressSet) plus(more []netip.Prefix) addressSet {
	var b netipx.IPSetBuilder
	for _, p := range slices.Concat(s, more) {
		b.AddPrefix(p)
	}
	return setFrom(&b)
}

func (s addressSet) minus(other []netip.Prefix) addressSet {
	if len(s) == 0 || len(other) == 0 {
		return s
	}
	var b netipx.IPSetBuilder
	for _, p := range s {
		b.AddPrefix(p)
	}
	for _, p := range other {
		b.RemovePrefix(p)
	}
	return setFrom(&b)
}

func (s addressSet) within(other ...netip.Prefix) addressSet { return s.minus(s.minus(other)) }

func (s addressSet) contains(ip netip.Addr) bool {
	i, isFirst := slices.BinarySearchFunc(s, ip, func(p netip.Prefix, ip netip.Addr) int { return p.Addr().Compare(ip) })
	return isFirst || i > 0 && s[i-1].Contains(ip)
}
