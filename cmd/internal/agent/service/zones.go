package service

import (
	"slices"
	"sync"

	"kvnet/cmd/internal/agent/protocol"
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// zonesOn returns the conntrack zones that a node may use, ascending. They include those that it is about to use: a migration target
// has the networks of the VM before the VM runs there, and a gateway has all routers, because any may fail over to it.
func zonesOn(db state.View, n *model.Node) (zones []uint16) {
	if n.IsGateway() {
		for _, stored := range routerZones.Of(db, struct{}{}) {
			if zone := stored.ZoneOn(n); zone != 0 {
				zones = append(zones, model.RouterZones(zone)...)
			}
		}
	}
	if !n.IsDedicatedGateway() {
		for _, id := range handlers.NetworksOn(db, n.Hostname) {
			zones = append(zones, workerZones.Of(db, id)...)
		}
	}
	slices.Sort(zones)
	return slices.Compact(zones)
}

// routerZones are the stored zones of all routers, without the rest of their statuses.
var routerZones = state.NewFact(func(db state.View, _ struct{}) (zones []model.RouterStatus) {
	for r := range db.RouterStatuses() {
		if r.Zone != 0 {
			zones = append(zones, model.RouterStatus{Zone: r.Zone, CombinedZone: r.CombinedZone})
		}
	}
	return zones
})

// workerZones are those of a worker with a port in a network. It balances load in the zones of the network's routers.
var workerZones = state.NewFact(func(db state.View, network string) (zones []uint16) {
	if zone := handlers.ZoneOf(db, network); zone != 0 {
		zones = append(zones, zone)
	}
	for r := range db.RoutersByInternal(network) {
		if st := db.RouterStatus(r.Name); st != nil && st.Zone != 0 {
			zones = append(zones, model.RouterZones(st.Zone)...)
		}
	}
	return zones
})

// egressRoutersOn returns the routers that have entries in the host's own zone. It is never nil.
func egressRoutersOn(db state.View, n *model.Node) []protocol.EgressRouter {
	routers := []protocol.EgressRouter{}
	if !n.HasNodeEgress() {
		return routers
	}
	for name := range db.RoutersByGateway(n.Hostname) {
		if r := db.Router(name); r != nil && r.External != nil && db.Network(r.External.NetworkID).IsNodeEgress() {
			routers = append(routers, protocol.EgressRouter{Address: r.SNATIP(), Created: r.Created})
		}
	}
	return routers
}

// nodeZones are the zones of one node.
type nodeZones struct {
	zones         []uint16
	egressRouters []protocol.EgressRouter
	// replaced is closed when they change. It is nil for a host that is no node.
	replaced chan struct{}
}

// zoneTracker follows the zones of all nodes, so that a change wakes only the agents that it concerns.
type zoneTracker struct {
	follower *state.Follower[struct{}] // belongs to the caller of update

	mu    sync.Mutex
	nodes map[string]nodeZones
}

// update takes in the changes that lead to a state. The first call ignores them, and reads the whole state.
func (t *zoneTracker) update(db state.View, changes []model.Change) {
	var units []*state.Unit[struct{}]
	if t.follower == nil {
		t.follower = state.NewFollower[struct{}](state.Objects(model.KindNode))
		units = t.follower.Renew(db)
	} else {
		units = t.follower.Update(db, changes)
	}
	for _, u := range units {
		if !u.Gone() {
			t.follower.Run(u, func(db state.View) {
				if n := db.Node(u.Key); n != nil {
					t.set(u.Key, zonesOn(db, n), egressRoutersOn(db, n))
				}
			})
		} else if db.Node(u.Key) == nil {
			t.remove(u.Key)
		}
	}
}

func (t *zoneTracker) set(node string, zones []uint16, routers []protocol.EgressRouter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, ok := t.nodes[node]; ok {
		if slices.Equal(old.zones, zones) && slices.Equal(old.egressRouters, routers) {
			return
		}
		close(old.replaced)
	}
	if t.nodes == nil {
		t.nodes = map[string]nodeZones{}
	}
	t.nodes[node] = nodeZones{zones, routers, make(chan struct{})}
}

// remove wakes nobody: the shared settings change with every node.
func (t *zoneTracker) remove(node string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.nodes, node)
}

func (t *zoneTracker) of(node string) nodeZones {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nodes[node]
}
