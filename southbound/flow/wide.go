package flow

import (
	"fmt"
	"net"
	"net/netip"

	"kvnet/southbound/internal/ofwire"
)

// The fields of 128 bits are IPv6 addresses. Their values in a match are prefixes, which do not fit a Masked64.

// wide reports whether f has 128 bits.
func (f *fieldInfo) wide() bool { return f.oxm.Len == net.IPv6len }

// prefix returns the member of m that holds an address field.
func (f *fieldInfo) prefix(m *Match) *netip.Prefix { return member[netip.Prefix](m, f.at) }

// IPv6Prefixes iterates over the fields of 128 bits that m sets.
func (m *Match) IPv6Prefixes(yield func(Field, netip.Prefix) bool) {
	m.values(func(f *fieldInfo, _ Masked64) bool { return !f.wide() || yield(f.name, *f.prefix(m)) })
}

// checkFamily returns an error unless an address fits f.
func (f *fieldInfo) checkFamily(ip netip.Addr) error {
	switch {
	case ip.BitLen() == 8*int(f.oxm.Len):
		return nil
	case f.wide():
		return fmt.Errorf("%v is not an IPv6 address", ip)
	}
	return fmt.Errorf("%v is not an IPv4 address", ip)
}

func checkWide(p netip.Prefix) error {
	if !p.Addr().Is6() || p.Bits() <= 0 || p != p.Masked() {
		return fmt.Errorf("%v is not an IPv6 prefix without host bits", p)
	}
	return nil
}

func appendAddress(b []byte, ip netip.Addr) []byte {
	all := ip.As16()
	return append(b, all[len(all)-ip.BitLen()/8:]...)
}

func (f *fieldInfo) appendWideOXM(b []byte, p netip.Prefix) []byte {
	if p.IsSingleIP() {
		return appendAddress(be.AppendUint32(b, f.oxm.Header()), p.Addr())
	}
	b = appendAddress(be.AppendUint32(b, f.maskedHeader()), p.Addr())
	return append(b, net.CIDRMask(p.Bits(), 8*net.IPv6len)...)
}

// widePrefix returns a prefix without a length if the mask is not contiguous.
func widePrefix(o ofwire.OXM) netip.Prefix {
	ip := netip.AddrFrom16([16]byte(o.Value))
	if o.Mask == nil {
		return Host(ip)
	}
	length, _ := net.IPMask(o.Mask).Size()
	return netip.PrefixFrom(ip, length)
}
