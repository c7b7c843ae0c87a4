package ipam

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"net/netip"
)

// blockSize is the number of addresses in a block.
const blockSize = 64

// block is a bitmap of the used addresses of a network from base on. It lets a search pass a full pool
// 64 addresses at a time, even if they alternate between the networks of a space.
type block struct {
	network string
	base    netip.Addr
	used    uint64
}

func (b block) compare(other block) int {
	if order := cmp.Compare(b.network, other.network); order != 0 {
		return order
	}
	return b.base.Compare(other.base)
}

// split returns the base of an address's block, and its bit there.
func split(ip netip.Addr) (base netip.Addr, bit uint64) {
	hi, lo := halves(ip)
	return join(hi, lo-lo%blockSize, ip.Is4()), 1 << (lo % blockSize)
}

// add returns the nth address after ip, which must exist.
func add(ip netip.Addr, n uint64) netip.Addr {
	hi, lo := halves(ip)
	lo, carry := bits.Add64(lo, n, 0)
	return join(hi+carry, lo, ip.Is4())
}

// count returns the number of addresses from first to last, or math.MaxUint64 if there are more.
func count(first, last netip.Addr) uint64 {
	firstHi, firstLo := halves(first)
	lastHi, lastLo := halves(last)
	n, borrow := bits.Sub64(lastLo, firstLo, 0)
	if lastHi-borrow != firstHi || n == math.MaxUint64 {
		return math.MaxUint64
	}
	return n + 1
}

func halves(ip netip.Addr) (hi, lo uint64) {
	b := ip.As16()
	return binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])
}

func join(hi, lo uint64, is4 bool) netip.Addr {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], hi)
	binary.BigEndian.PutUint64(b[8:], lo)
	if is4 {
		return netip.AddrFrom16(b).Unmap()
	}
	return netip.AddrFrom16(b)
}
