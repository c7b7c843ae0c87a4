package flow

import (
	"math/bits"
	"net/netip"

	"kvnet/model"
)

// Conversions between the types of Match and values under masks.

func exactBits[T uint8 | uint16 | uint32](n T) (v Masked64, set bool) {
	return Masked64{uint64(n), uint64(^T(0))}, n != 0
}

func optionalBits[T uint8 | uint64](n T, set bool) Masked64 {
	if !set {
		return Masked64{Value: uint64(n)}
	}
	return Masked64{uint64(n), uint64(^T(0))}
}

func (m Masked32) widen() Masked64 { return Masked64{uint64(m.Value), uint64(m.Mask)} }

func macBits(m model.MAC) uint64 { return uint64(be.Uint16(m[:]))<<32 | uint64(be.Uint32(m[2:])) }

func macFromBits(n uint64) (m model.MAC) {
	be.PutUint16(m[:], uint16(n>>32))
	be.PutUint32(m[2:], uint32(n))
	return m
}

func ipv4Bits(a netip.Addr) uint64 {
	b := a.As4()
	return uint64(be.Uint32(b[:]))
}

// prefixBits maps everything but an IPv4 prefix to a value outside of a non-prefix mask.
func prefixBits(p netip.Prefix) Masked64 {
	if !p.IsValid() || !p.Addr().Is4() {
		return Masked64{Value: 2, Mask: 1}
	}
	return Masked64{ipv4Bits(p.Addr()), uint64(^uint32(0) << (32 - p.Bits()))}
}

// prefixFromBits returns an invalid prefix for a non-prefix mask.
func prefixFromBits(v Masked64) netip.Prefix {
	length := bits.LeadingZeros32(^uint32(v.Mask))
	if uint32(v.Mask)<<length != 0 {
		length = -1
	}
	var a [4]byte
	be.PutUint32(a[:], uint32(v.Value))
	return netip.PrefixFrom(netip.AddrFrom4(a), length)
}
