package zones

import (
	"slices"
	"sync"

	"kvnet/model"
	"kvnet/model/state"
)

// maxUsers keeps a long-lived zone from collecting all switches that have come and gone.
const maxUsers = 256

// Registry follows which zones are assigned and freed under one leader. It belongs to the planner's goroutine.
type Registry struct {
	trackerOf func(model.DPID) *Tracker
	// users has the switches that ever had a rule for a zone that was assigned under this leader.
	// Any other zone may have entries on any worker.
	users map[uint16]map[model.DPID]struct{}
	// assigned has as keys the zones that were assigned under this leader. The trackers read it.
	assigned sync.Map

	events      Events
	unpublished []delivery
}

// Events are functions for each switch. They must run in order in its syncer, and no later than it takes the next version.
type Events map[model.DPID][]func()

// delivery is an event that a tracker has got for an update of the planner.
type delivery struct {
	update  uint64
	dpid    model.DPID
	tracker *Tracker
}

// NewRegistry returns a registry that finds trackers with a function, which returns nil for an unknown switch.
func NewRegistry(trackerOf func(model.DPID) *Tracker) *Registry {
	return &Registry{trackerOf: trackerOf, users: map[uint16]map[model.DPID]struct{}{}}
}

// Use records that some switches get rules for some zones.
func (r *Registry) Use(switches []model.DPID, zones []uint16) {
	for _, id := range zones {
		users := r.users[id]
		for i := 0; users != nil && i < len(switches); i++ {
			users[switches[i]] = struct{}{}
		}
		if len(users) > maxUsers {
			delete(r.users, id)
		}
	}
}

// TakeEvents returns the new events, given the last update up to which the planner has published all.
func (r *Registry) TakeEvents(published uint64) Events {
	for ; len(r.unpublished) > 0 && r.unpublished[0].update <= published; r.unpublished = r.unpublished[1:] {
		if d := r.unpublished[0]; r.trackerOf(d.dpid) == d.tracker {
			r.emit(d.dpid, func() { d.tracker.unpublished-- })
		}
	}
	events := r.events
	r.events = nil
	return events
}

func (r *Registry) emit(d model.DPID, event func()) {
	if r.events == nil {
		r.events = Events{}
	}
	r.events[d] = append(r.events[d], event)
}

// update is the registry during Follow.
type update struct {
	*Registry
	number uint64
	db     state.Snapshot
}

// tell emits an event. A node's bridges share their zones: the gateway bridge stands for those of the
// gateway role, and br-int for those of the worker role.
func (u update) tell(d model.DPID, event func(*Tracker)) {
	t := u.trackerOf(d)
	if t == nil {
		return
	}
	u.unpublished = append(u.unpublished, delivery{u.number, d, t})
	u.emit(d, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.unpublished++
		event(t)
	})
}

// Follow takes in the changes of an update of the planner.
func (r *Registry) Follow(number uint64, db state.Snapshot, changes []model.Change) {
	u := update{r, number, db}
	var freed, assigned []uint16
	var deleted, created, moved []*model.RouterStatus
	for _, c := range changes {
		switch c.Kind {
		case model.KindNetworkStatus:
			old, now := model.OldNew[*model.NetworkStatus](c)
			replaced := old == nil || now == nil || now.Life != old.Life || now.Zone != old.Zone
			if replaced && old != nil && old.Zone != 0 {
				freed = append(freed, old.Zone)
			}
			if replaced && now != nil && now.Zone != 0 {
				assigned = append(assigned, now.Zone)
			}
		case model.KindRouterStatus:
			old, now := model.OldNew[*model.RouterStatus](c)
			replaced := old == nil || now == nil || now.Life != old.Life || now.Zone != old.Zone
			if replaced && old != nil && old.Zone != 0 {
				deleted = append(deleted, old)
				freed = append(freed, model.RouterZones(old.Zone)...)
			}
			if replaced && now != nil && now.Zone != 0 {
				created = append(created, now)
				assigned = append(assigned, model.RouterZones(now.Zone)...)
			}
			if !replaced && now.Gateway != old.Gateway {
				moved = append(moved, now)
			}
		}
	}
	u.tellWorkers(freed, assigned)
	u.tellGateways(deleted, created, moved)
	for _, c := range changes {
		if c.Kind == model.KindNode {
			u.followNode(c)
		}
	}
}

func (u update) tellWorkers(freed, assigned []uint16) {
	byBridge := map[model.DPID][]uint16{}
	for _, id := range freed {
		for _, n := range u.nodesOf(id) {
			if !n.IsDedicatedGateway() {
				byBridge[n.IntegrationDPID()] = append(byBridge[n.IntegrationDPID()], id)
			}
		}
		delete(u.users, id)
	}
	for d, ids := range byBridge {
		u.tell(d, func(t *Tracker) { t.freeAll(ids) })
	}
	for _, id := range assigned {
		u.assigned.Store(id, struct{}{})
		if !slices.Contains(freed, id) { // else rules of its former holder may stay, and would not be recorded
			u.users[id] = map[model.DPID]struct{}{}
		}
	}
}

func (t *Tracker) freeAll(ids []uint16) {
	for _, id := range ids {
		t.free(id)
	}
}

// nodesOf returns the nodes that may have entries in a zone, some more than once.
func (u update) nodesOf(id uint16) (nodes []*model.Node) {
	for d := range u.users[id] {
		nodes = append(nodes, u.db.NodeByBridge(d))
	}
	if u.users[id] == nil || slices.Contains(nodes, nil) { // a tenant bridge, or that of a node that has changed
		return slices.Collect(u.db.Nodes())
	}
	return nodes
}

func (u update) tellGateways(deleted, created, moved []*model.RouterStatus) {
	if len(deleted)+len(created)+len(moved) == 0 {
		return
	}
	for n := range u.db.Gateways() {
		u.tell(n.GatewayDPID(), func(t *Tracker) {
			for _, r := range deleted {
				t.freeAll(gatewayZones(n, r))
			}
			for _, r := range created {
				t.place(r, n, true)
			}
			for _, r := range moved {
				t.place(r, n, false)
			}
		})
	}
}

func (u update) followNode(c model.Change) {
	if old, now := model.OldNew[*model.Node](c); old != nil && now != nil && old.IsCombined() != now.IsCombined() {
		u.followRole(old, now)
	}
	if nodes := model.Versions[*model.Node](c); slices.ContainsFunc(nodes, (*model.Node).IsGateway) {
		for _, n := range nodes {
			u.tell(n.GatewayDPID(), func(t *Tracker) { t.placeAll(u.db, n.GatewayDPID()) })
		}
	}
}

// followRole has br-int flush what routers leave behind when their node loses the gateway role, since br-gw
// goes with it. If the role returns first, br-gw takes over.
func (u update) followRole(old, now *model.Node) {
	if old.IsCombined() {
		if gateway := u.trackerOf(old.GatewayDPID()); gateway != nil {
			left := gateway.nonEmpty()
			u.tell(now.IntegrationDPID(), func(t *Tracker) { t.freeAll(left) })
		}
		return
	}
	u.tell(now.IntegrationDPID(), func(t *Tracker) {
		for r := range u.db.RouterStatuses() {
			for _, id := range gatewayZones(now, r) {
				delete(t.all, id)
				delete(t.todo, id)
			}
		}
	})
}
