package loadbalancer

import (
	"cmp"
	"math/bits"
	"slices"
)

// serviceIndex finds the services that overlap another one without comparing it with all.
type serviceIndex struct {
	services []service
	sorted   []int  // indexes into services, by position
	lengths  uint32 // has bit n if a mask has n bits
}

func indexOf(services []service) serviceIndex {
	x := serviceIndex{services: services, sorted: make([]int, len(services))}
	for i, s := range services {
		x.sorted[i] = i
		x.lengths |= 1 << bits.OnesCount16(s.ports.Mask)
	}
	slices.SortFunc(x.sorted, func(a, b int) int { return cmp.Compare(services[a].position(), services[b].position()) })
	return x
}

// position orders services so that those within one follow it without a gap.
func (x service) position() uint64 {
	return uint64(x.protocol)<<32 | uint64(x.ports.Value)<<16 | uint64(x.ports.Mask)
}

// overlapping returns the services that contain s or lie within it. skip, which may be nil, excludes some by their index.
func (x serviceIndex) overlapping(s service, skip func(int) bool) (out []service) {
	collect := func(from service, while func(service) bool) {
		at, _ := slices.BinarySearchFunc(x.sorted, from.position(), func(i int, p uint64) int { return cmp.Compare(x.services[i].position(), p) })
		for ; at < len(x.sorted) && while(x.services[x.sorted[at]]); at++ {
			if i := x.sorted[at]; skip == nil || !skip(i) {
				out = append(out, x.services[i])
			}
		}
	}
	for length := range bits.OnesCount16(s.ports.Mask) {
		if x.lengths&(1<<length) != 0 {
			wider := s
			wider.ports.Mask = ^(uint16(0xffff) >> length)
			wider.ports.Value &= wider.ports.Mask
			collect(wider, func(o service) bool { return o.position() == wider.position() })
		}
	}
	collect(s, s.contains)
	return out
}
