package connlog

import (
	"encoding/json"
	"net/netip"
	"slices"
)

// Peers are sorted, disjoint prefixes of one family. Unused elements come last. It is an array so that a Connection is
// comparable and bounded.
type Peers [4]netip.Prefix

// Prefixes returns the used elements.
func (p Peers) Prefixes() []netip.Prefix {
	return slices.DeleteFunc(p[:], func(prefix netip.Prefix) bool { return !prefix.IsValid() })
}

// Strings returns the used elements as text.
func (p Peers) Strings() (out []string) {
	for _, prefix := range p.Prefixes() {
		out = append(out, prefix.String())
	}
	return out
}

// MarshalJSON leaves out the unused elements.
func (p Peers) MarshalJSON() ([]byte, error) { return json.Marshal(p.Prefixes()) }

// cover returns Peers that contain all the prefixes. It joins the nearest ones until they fit.
func cover(prefixes []netip.Prefix) (out Peers) {
	for {
		prefixes = disjoint(prefixes)
		if len(prefixes) <= len(out) {
			copy(out[:], prefixes)
			return out
		}
		var narrowest netip.Prefix
		for i := range prefixes[1:] {
			if joined := join(prefixes[i], prefixes[i+1]); joined.Bits() > narrowest.Bits() {
				narrowest = joined
			}
		}
		prefixes = append(prefixes, narrowest)
	}
}

// disjoint sorts prefixes, and leaves out those within another.
func disjoint(prefixes []netip.Prefix) (out []netip.Prefix) {
	slices.SortFunc(prefixes, netip.Prefix.Compare)
	for _, p := range prefixes {
		if len(out) == 0 || !out[len(out)-1].Overlaps(p) {
			out = append(out, p)
		}
	}
	return out
}

// join returns the longest prefix that contains two disjoint ones.
func join(a, b netip.Prefix) netip.Prefix {
	for a.Bits() > 0 && !a.Contains(b.Addr()) {
		a = netip.PrefixFrom(a.Addr(), a.Bits()-1)
	}
	return a.Masked()
}
