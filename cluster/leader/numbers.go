package leader

import (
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
	// waiting are the keys of the objects that got no number. retry says that one may have become available since.
	waiting map[string]struct{}
	retry   bool
}

func newNumbers(a *decide.Allocator) *numbers {
	return &numbers{Allocator: a, chosen: map[string]uint32{}, freed: map[uint32]time.Time{}, waiting: map[string]struct{}{}}
}

// serve reserves available numbers for the objects that wait, oldest first, and marks those to be decided again.
func (n *numbers) serve(db state.Snapshot, kind model.Kind, marked map[string]struct{}, of func(key string) decide.Numbers) {
	if !n.retry {
		return
	}
	for _, key := range byAge(db, kind, n.waiting) {
		if db.Get(kind, key) == nil {
			continue // release removes it
		}
		if _, ok := of(key).Next(); !ok {
			break
		}
		marked[key] = struct{}{}
		delete(n.waiting, key)
	}
	n.retry = false
}

// due reports whether serve may have work.
func (n *numbers) due() bool { return n.retry && len(n.waiting) > 0 }

// zoneRest is how long the zones of a deleted router or network are avoided. Switches flush them in the background,
// which would also remove the connections of their next holder.
const zoneRest = time.Minute

// of gives out the number of one object.
func (n *numbers) of(key string) decide.Numbers { return numberOf{n: n, key: key} }

// routerZones gives out the zone number of a router. With combined nodes, that is none whose zones another
// router uses there. If its counterpart there would be below the zone base, the router gets a second number.
type routerZones struct {
	*Decider
	router   string
	combined func() *model.Node
}

func (d *Decider) zonesOf(db state.Snapshot, router string) routerZones {
	return routerZones{d, router, sync.OnceValue(func() *model.Node { return anyCombinedNode(db) })}
}

// Next implements decide.Numbers.
func (z routerZones) Next() (uint32, bool) {
	clashes := func(x uint32) bool {
		others := model.ClashingZones(uint16(x))
		return (z.zones.Used(uint32(others[0])) || z.zones.Used(uint32(others[1]))) && z.combined() != nil
	}
	x, ok := z.zones.rested(z.router, clashes).Next()
	if !ok || z.combined() == nil || z.combined().GatewayZone(uint16(x)) >= FirstZone(z.c.ZoneBase) {
		return x, ok
	}
	if _, ok := z.combinedZones.rested(z.router, clashes).Next(); !ok {
		z.zones.Free(x)
		delete(z.zones.chosen, z.router)
		return 0, false
	}
	return x, true
}

func anyCombinedNode(db state.Snapshot) *model.Node {
	for n := range db.Gateways() {
		if n.IsCombined() {
			return n
		}
	}
	return nil
}

// warnOfLowZones names the routers that use a zone below the base. They keep it, because they have connections there.
func (d *Decider) warnOfLowZones(db state.Snapshot) {
	first, combined := FirstZone(d.c.ZoneBase), anyCombinedNode(db)
	var routers []string
	for st := range db.RouterStatuses() {
		if st.Zone != 0 && (st.Zone < first || combined != nil && st.ZoneOn(combined) < first) {
			routers = append(routers, st.Name)
		}
	}
	if len(routers) > 0 {
		d.c.Logger.Warn("routers keep conntrack zones that --snat-zone-base leaves to other software; create them again to move them",
			"count", len(routers), "routers", routers[:min(len(routers), 10)])
	}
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
	n.drop(n.chosen[key]) // it may have been stored and removed before the decider saw it
	delete(n.chosen, key)
	delete(n.waiting, key)
}

// drop takes one holder from a number.
func (n *numbers) drop(x uint32) {
	if n.Free(x); x != 0 && !n.Used(x) {
		n.freed[x], n.retry = time.Now(), true
	}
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
		n.drop(number(old))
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
