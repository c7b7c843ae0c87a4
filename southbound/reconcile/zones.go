package reconcile

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// Conntrack entries outlive their rules. Those of a router's earlier time on a gateway would break its
// connections when it returns, and those of a deleted router or network would apply to the next holder
// of the zone. A flush may dump the kernel's whole table, so a takeover must not need one:
//
//   - A zone is flushed in the background once its rules are gone (sweep.go).
//   - A gateway then gets a marker rule for the zone, from which later leaders know that it is empty.
//   - The first rule that uses a zone removes the marker, or flushes the zone if it has none.
//   - A router's SNAT zone is also flushed after its address has changed, or busy flows would keep the old one.
//     Until then it has a reminder rule, in case the leader changes first.

// content is what a conntrack zone of a switch may hold.
type content uint8

const (
	zoneUnknown content = iota // like zoneStale, unless the switch turns out to have rules for it
	zoneStale
	zoneEmpty // the switch has its marker
	zoneInUse
)

// zone is a conntrack zone of a switch.
type zone struct {
	content content
	// ofRouter says that the switch is a gateway's, and a router has the zone. Other zones are followed only
	// until they are flushed.
	ofRouter  bool
	elsewhere bool // that router is on another gateway
	// freed says that rules of a former holder may still add entries, even if the zone is in use again.
	freed bool
	// flushAt is zero until the sweep has seen that no unwanted rule uses the zone.
	flushAt time.Time
	// forSNAT says that the zone translates to one address, and source is the one that its rules had last.
	forSNAT bool
	source  netip.Addr
	// reminded says that the switch has a reminder, or is about to get it.
	reminded bool
}

// zones are the conntrack zones of a switch. target.mu guards them.
type zones struct {
	all    map[uint16]*zone
	claims map[uint16]int      // how many wanted rules use a zone
	todo   map[uint16]struct{} // for the sweep
	// The next bundle must be preceded by these flushes and removals of markers.
	flush, unmark []uint16
	// Likewise, these zones get a reminder (true) or lose it.
	reminders   map[uint16]bool
	pausedUntil time.Time // of the sweep
	// vacated says that vacateZones has succeeded once. Only the worker uses it.
	vacated bool
}

func newZones() zones {
	return zones{all: map[uint16]*zone{}, claims: map[uint16]int{}, todo: map[uint16]struct{}{}, reminders: map[uint16]bool{}}
}

// zonesOf yields the zones that actions use.
func zonesOf(actions []flow.Action) iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		for a := range flow.Deep(actions) {
			if ct, ok := a.(flow.CT); ok && !ct.SameZone && !yield(ct.Zone) {
				return
			}
		}
	}
}

// marker is the rule that says that a zone is empty. No packet reaches its table.
func marker(id uint16) flow.Rule {
	return flow.Rule{Table: flow.TableGwEmptyZones, Match: flow.Match{Metadata: flow.Masked64{Value: uint64(id), Mask: ^uint64(0)}}}
}

// reminder is the rule that says that a zone is still to be flushed although it is in use.
func reminder(id uint16) flow.Rule {
	r := marker(id)
	r.Priority++
	return r
}

// count adds n to the claims of the zones that a cell's rule uses.
func (zs *zones) count(c *cell, n int) {
	if w := c.winner(); w != nil {
		for id := range zonesOf(w.actions) {
			if zs.claims[id] += n; zs.claims[id] == 0 {
				delete(zs.claims, id)
			}
		}
	}
}

// change returns a zone that is about to change, and has the sweep look at it.
func (zs *zones) change(id uint16) *zone {
	if zs.all[id] == nil {
		zs.all[id] = &zone{}
	}
	zs.todo[id] = struct{}{}
	return zs.all[id]
}

// use is called for each rule that is about to be added.
func (zs *zones) use(actions []flow.Action) {
	if len(zs.all) == 0 {
		return
	}
	for id := range zonesOf(actions) {
		z := zs.all[id]
		switch {
		case z == nil || z.content == zoneInUse:
			continue
		case z.content == zoneEmpty:
			zs.unmark = append(zs.unmark, id)
		default:
			zs.flush = append(zs.flush, id)
		}
		z.content, z.source = zoneInUse, netip.Addr{}
	}
	zs.followSource(actions)
}

// followSource has a SNAT zone flushed if a rule translates to another address than its earlier ones.
func (zs *zones) followSource(actions []flow.Action) {
	for a := range flow.Deep(actions) {
		ct, _ := a.(flow.CT)
		if ct.NAT.Kind != flow.NATSource {
			continue
		}
		z := zs.all[ct.Zone]
		if z == nil || !z.forSNAT {
			continue
		}
		if z.source.IsValid() && z.source != ct.NAT.IPMin {
			zs.change(ct.Zone)
			z.freed, z.flushAt, z.reminded, zs.reminders[ct.Zone] = true, time.Time{}, true, true
		}
		z.source = ct.NAT.IPMin
	}
}

// free records that the holder of a zone is gone.
func (zs *zones) free(id uint16) {
	z := zs.change(id)
	z.ofRouter, z.forSNAT = false, false
	if z.content != zoneEmpty {
		z.content, z.freed, z.flushAt = zoneStale, true, time.Time{}
	}
}

// gatewayZones returns the zones of a router on a gateway.
func gatewayZones(gateway *model.Node, r *model.RouterStatus) []uint16 {
	if snat := r.ZoneOn(gateway); snat != 0 {
		return model.RouterZones(snat)
	}
	return nil
}

// place records on a gateway where a router runs. created says that it has just got its zones.
func (zs *zones) place(r *model.RouterStatus, gateway *model.Node, created bool) {
	for _, id := range gatewayZones(gateway, r) {
		z := zs.change(id)
		z.forSNAT = id == r.ZoneOn(gateway)
		z.ofRouter, z.elsewhere = true, r.Gateway != "" && r.Gateway != gateway.Hostname
		switch {
		case z.content == zoneEmpty || z.content == zoneStale:
		case created:
			z.content, z.flushAt = zoneStale, time.Now()
		case z.elsewhere:
			z.content, z.flushAt = zoneStale, time.Time{}
		}
	}
}

// placeAll finds the routers that may come to a switch.
func (zs *zones) placeAll(db state.Snapshot, d model.DPID) {
	for id := range zs.all {
		zs.change(id).ofRouter = false
	}
	if n := db.NodeByBridge(d); n != nil && n.IsGateway() && n.GatewayDPID() == d {
		for r := range db.RouterStatuses() {
			zs.place(r, n, false)
		}
	}
}

// readZones takes in the rules that a switch holds when its session begins. Called with t.mu held.
func (t *target) readZones(flows []openflow.FlowStats) {
	zs := &t.zones
	db := t.e.db.Snapshot()
	zs.placeAll(db, t.dpid)
	marked, used := map[uint16]bool{}, map[uint16]bool{}
	for i := range flows {
		f := &flows[i]
		switch {
		case !own(f.Cookie):
		case f.Table == flow.TableGwEmptyZones:
			r, ok := decodeRule(f)
			if id := uint16(r.Match.Metadata.Value); ok && r.Priority == reminder(id).Priority {
				z := zs.change(id)
				z.freed, z.reminded = true, true
			} else if ok {
				marked[id] = true
			}
		default:
			actions := t.actionsOf(f)
			for id := range zonesOf(actions) {
				used[id] = true
			}
			zs.followSource(actions)
		}
	}
	zs.freeAbandoned(db, t.dpid, used)
	for id := range marked {
		zs.change(id)
	}
	for id, z := range zs.all {
		if marked[id] && !used[id] {
			z.content, z.freed = zoneEmpty, false
			continue
		}
		if marked[id] { // a leader of an earlier release has not removed it yet
			zs.unmark = append(zs.unmark, id)
		}
		if z.content == zoneEmpty {
			z.content, z.flushAt = zoneUnknown, time.Time{}
		}
		if z.content == zoneUnknown && used[id] && !z.elsewhere {
			z.content = zoneInUse
		}
	}
}

// freeAbandoned frees those of some zones whose holder was deleted before this leader reached the switch.
func (zs *zones) freeAbandoned(db state.Snapshot, d model.DPID, used map[uint16]bool) {
	abandoned := maps.Clone(used)
	// Zone 0 is the host's.
	maps.DeleteFunc(abandoned, func(id uint16, _ bool) bool { return id == 0 || id == flow.ZoneEmpty || zs.claims[id] > 0 })
	if len(abandoned) == 0 {
		return
	}
	node := db.NodeByBridge(d)
	for r := range db.RouterStatuses() {
		held := model.RouterZones(r.Zone)
		if node != nil && node.GatewayDPID() == d {
			held = gatewayZones(node, r)
		}
		for _, id := range held {
			delete(abandoned, id)
		}
	}
	for n := range db.NetworkStatuses() {
		delete(abandoned, n.Zone)
	}
	for id := range abandoned {
		zs.free(id)
	}
}

// actionsOf returns the actions of a rule that was read. It decodes only those that nobody wants.
func (t *target) actionsOf(f *openflow.FlowStats) []flow.Action {
	if c := t.cookies.wanting(f.Cookie); c != nil && c.claimed {
		return c.spec.actions
	}
	if _, folded := t.expected[f.Cookie]; folded {
		return nil // see isFoldable
	}
	r, _ := decodeRule(f)
	return r.Actions
}

// followZones tells the switches of freed zones and of routers that have moved, before any rule changes.
func (e *Engine) followZones(changes []model.Change, b *batch) {
	var onWorkers, assigned []uint16
	var deleted []*model.RouterStatus
	type placed struct {
		router  *model.RouterStatus
		created bool
	}
	var routers []placed
	for _, c := range changes {
		switch c.Kind {
		case model.KindNetworkStatus:
			old, now := model.OldNew[*model.NetworkStatus](c)
			replaced := old == nil || now == nil || now.Life != old.Life || now.Zone != old.Zone
			if replaced && old != nil && old.Zone != 0 {
				onWorkers = append(onWorkers, old.Zone)
			}
			if replaced && now != nil && now.Zone != 0 {
				assigned = append(assigned, now.Zone)
			}
		case model.KindRouterStatus:
			old, now := model.OldNew[*model.RouterStatus](c)
			replaced := old == nil || now == nil || now.Life != old.Life || now.Zone != old.Zone
			if replaced && old != nil && old.Zone != 0 {
				deleted, onWorkers = append(deleted, old), append(onWorkers, model.RouterZones(old.Zone)...)
			}
			if replaced && now != nil && now.Zone != 0 {
				assigned = append(assigned, model.RouterZones(now.Zone)...)
			}
			if now != nil && (replaced || now.Gateway != old.Gateway) {
				routers = append(routers, placed{now, replaced})
			}
		}
	}
	e.freeOnWorkers(onWorkers, assigned, b)
	if len(deleted)+len(routers) > 0 {
		for n := range e.snap.Nodes() {
			if n.IsGateway() {
				e.changeZones(n.GatewayDPID(), b, func(zs *zones) {
					for _, r := range deleted {
						for _, id := range gatewayZones(n, r) {
							zs.free(id)
						}
					}
					for _, r := range routers {
						zs.place(r.router, n, r.created)
					}
				})
			}
		}
	}
	for _, c := range changes {
		if c.Kind != model.KindNode {
			continue
		}
		if old, now := model.OldNew[*model.Node](c); old != nil && now != nil && old.IsCombined() != now.IsCombined() {
			e.followRole(old, now, b)
		}
		nodes := model.Versions[*model.Node](c)
		if slices.ContainsFunc(nodes, (*model.Node).IsGateway) {
			for _, n := range nodes {
				e.changeZones(n.GatewayDPID(), b, func(zs *zones) { zs.placeAll(e.snap, n.GatewayDPID()) })
			}
		}
	}
}

// followRole has br-int flush what routers leave behind when their node loses the gateway role, since br-gw
// goes with it. If the role returns first, br-gw takes over.
func (e *Engine) followRole(old, now *model.Node, b *batch) {
	var left []uint16
	if old.IsCombined() {
		e.changeZones(old.GatewayDPID(), b, func(zs *zones) {
			for id, z := range zs.all {
				if z.content != zoneEmpty {
					left = append(left, id)
				}
			}
		})
	}
	e.changeZones(now.IntegrationDPID(), b, func(zs *zones) {
		for _, id := range left {
			zs.free(id)
		}
		if now.IsCombined() {
			for r := range e.snap.RouterStatuses() {
				for _, id := range gatewayZones(now, r) {
					if z := zs.all[id]; z != nil {
						z.content, z.freed = zoneInUse, false // so the sweep only forgets it
					}
				}
			}
		}
	})
}

// changeZones changes the zones of a switch. A node's bridges share them: the gateway bridge stands for
// those of the gateway role, and br-int for those of the worker role.
func (e *Engine) changeZones(d model.DPID, b *batch, change func(*zones)) {
	t := e.existing(d)
	if t == nil {
		return
	}
	b.stage(t)
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.zones)
	t.skipped = true // the end of the plan wakes the worker
}
