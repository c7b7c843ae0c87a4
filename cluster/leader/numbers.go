package leader

import (
	"slices"
	"sync"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// numbers gives each object one number of a range. A number that was chosen stays
// the object's until it is seen stored: a write may be in force although it was
// answered with an error, or not be visible yet, and then nobody else may get it.
type numbers struct {
	*decide.Allocator
	chosen map[string]uint32 // by key of the object, not seen stored yet
	// freed says when each number last lost its holder.
	freed map[uint32]time.Time
}

func newNumbers(a *decide.Allocator) *numbers {
	return &numbers{a, map[string]uint32{}, map[uint32]time.Time{}}
}

// zoneRest is how long the zones of a deleted router or network are avoided. Switches flush them in the background,
// which would also remove the connections of their next holder.
const zoneRest = time.Minute

// of gives out the number of one object.
func (n *numbers) of(key string) decide.Numbers { return numberOf{n: n, key: key} }

// zoneOf gives out the zone number of a router. With combined nodes, that is none whose zones another
// router uses there.
func (n *numbers) zoneOf(db state.Snapshot, router string) decide.Numbers {
	combinedNodes := sync.OnceValue(func() bool { return slices.ContainsFunc(slices.Collect(db.Gateways()), (*model.Node).IsCombined) })
	clashes := func(x uint32) bool {
		others := model.ClashingZones(uint16(x))
		return (n.Used(uint32(others[0])) || n.Used(uint32(others[1]))) && combinedNodes()
	}
	return n.rested(router, clashes)
}

// rested gives out a zone that skip, which may be nil, does not exclude. It is one that has just been freed only if no other is free.
func (n *numbers) rested(key string, skip func(uint32) bool) decide.Numbers {
	return preferring{
		first:  numberOf{n, key, func(x uint32) bool { return time.Since(n.freed[x]) < zoneRest || skip != nil && skip(x) }},
		second: numberOf{n, key, skip},
	}
}

// preferring takes a number from second only if first has none.
type preferring struct{ first, second decide.Numbers }

// Next implements decide.Numbers.
func (p preferring) Next() (uint32, bool) {
	if x, ok := p.first.Next(); ok {
		return x, true
	}
	return p.second.Next()
}

// release drops the reservation for key, because its number is stored now or the object
// was deleted.
func (n *numbers) release(key string) {
	n.Free(n.chosen[key])
	delete(n.chosen, key)
}

// follow counts the number in a stored decision that has changed. stored reports whether the
// object has its number there now.
func follow[T interface {
	comparable
	model.Object
}](n *numbers, c model.Change, number func(T) uint32, stored bool) {
	var none T
	old, now := model.OldNew[T](c)
	if now != none {
		n.Use(number(now))
	}
	if old != none {
		if n.Free(number(old)); !n.Used(number(old)) {
			n.freed[number(old)] = time.Now()
		}
	}
	if stored {
		n.release(c.Key)
	}
}

type numberOf struct {
	n   *numbers
	key string
	// skip says that a free number does not do. It may be nil.
	skip func(uint32) bool
}

// Next implements decide.Numbers.
func (o numberOf) Next() (uint32, bool) {
	if x, ok := o.n.chosen[o.key]; ok {
		return x, true
	}
	x, ok := o.n.Allocator.Next()
	var skipped []uint32
	for ok && o.skip != nil && o.skip(x) {
		skipped = append(skipped, x)
		x, ok = o.n.Allocator.Next()
	}
	for _, s := range skipped {
		o.n.Free(s)
	}
	if ok {
		o.n.chosen[o.key] = x
	}
	return x, ok
}

// FirstZone returns the lowest SNAT zone that is allocated with a DeciderConfig.ZoneBase.
// A base that leaves no zone in the SNAT range selects the upper half of that range: the
// purpose of a base is to leave the low zones to other users of conntrack.
func FirstZone(base uint16) uint16 {
	if base >= model.ZoneSNATMax {
		return model.ZoneSNATMax/2 + 1
	}
	return base + 1
}
