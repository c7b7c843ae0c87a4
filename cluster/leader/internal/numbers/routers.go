package numbers

import (
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// RouterZone allocates the zone number of a router. With combined nodes, that is none whose zones another
// router uses there. If its counterpart there would be below the zone base, the router gets a second number.
func (p *Pools) RouterZone(db state.Snapshot, router string) decide.Numbers {
	zones := p.routerZones
	return zones.waitIfExhausted(db, router, func() (uint32, bool) {
		combined := anyCombinedNode(db)
		if combined == nil {
			return zones.reserveRested(router, none)
		}
		x, ok := zones.reserveRested(router, p.clashes)
		if !ok || combined.GatewayZone(uint16(x)) >= p.firstZone {
			return x, ok
		}
		if _, ok := p.combinedZones.reserveRested(router, p.clashes); !ok {
			zones.allocator.Free(x)
			delete(zones.reserved, router)
			return 0, false
		}
		return x, true
	})
}

// CombinedZone returns the second number that RouterZone has reserved, or 0.
func (p *Pools) CombinedZone(router string) uint16 { return uint16(p.combinedZones.reserved[router]) }

func (p *Pools) clashes(x uint32) bool {
	others := model.ClashingZones(uint16(x))
	used := p.routerZones.allocator.Used
	return used(uint32(others[0])) || used(uint32(others[1]))
}

func anyCombinedNode(db state.Snapshot) *model.Node {
	for n := range db.Gateways() {
		if n.IsCombined() {
			return n
		}
	}
	return nil
}

// WarnOfLowZones names the routers that use a zone below the base. They keep it, because they have connections there.
func (p *Pools) WarnOfLowZones(db state.Snapshot) {
	combined := anyCombinedNode(db)
	var routers []string
	for st := range db.RouterStatuses() {
		if st.Zone != 0 && (st.Zone < p.firstZone || combined != nil && st.ZoneOn(combined) < p.firstZone) {
			routers = append(routers, st.Name)
		}
	}
	if len(routers) > 0 {
		p.log.Warn("routers keep conntrack zones that --snat-zone-base leaves to other software; create them again to move them",
			"count", len(routers), "routers", routers[:min(len(routers), 10)])
	}
}
