package fields

import "net/netip"

// HostPrefix returns the prefix that a plain address stands for. It is invalid for any other text, and for an address
// that ends in 0, which is more likely a prefix whose length was forgotten.
func HostPrefix(text string) netip.Prefix {
	a, err := netip.ParseAddr(text)
	if err != nil || a.Zone() != "" || a.As16()[15] == 0 {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(a, a.BitLen())
}
