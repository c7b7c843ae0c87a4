package reconcile

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// zoneUsers has the switches that ever had a rule for a conntrack zone, if it was assigned under this leader.
// An older zone may have entries on any worker, because they outlive their rules. It belongs to the planner.
type zoneUsers map[uint16]map[model.DPID]struct{}

// maxZoneUsers keeps a long-lived zone from collecting all switches that have come and gone.
const maxZoneUsers = 256

func (u zoneUsers) add(d model.DPID, actions []flow.Action) {
	if len(u) == 0 {
		return
	}
	for id := range zonesOf(actions) {
		if len(u[id]) >= maxZoneUsers {
			delete(u, id)
		} else if u[id] != nil {
			u[id][d] = struct{}{}
		}
	}
}

// nodes returns those that may have entries in a zone, some more than once.
func (u zoneUsers) nodes(db state.Snapshot, id uint16) (out []*model.Node) {
	for d := range u[id] {
		out = append(out, db.NodeByBridge(d))
	}
	if u[id] == nil || slices.Contains(out, nil) { // a tenant bridge, or that of a node that has changed
		return slices.Collect(db.Nodes())
	}
	return out
}

// freeOnWorkers has workers flush the freed zones, and begins to record the users of newly assigned ones.
func (e *Engine) freeOnWorkers(freed, assigned []uint16, b *batch) {
	for _, id := range freed {
		for _, n := range e.zoneUsers.nodes(e.snap, id) {
			if !n.IsDedicatedGateway() {
				e.changeZones(n.IntegrationDPID(), b, func(zs *zones) { zs.free(id) })
			}
		}
		delete(e.zoneUsers, id)
	}
	for _, id := range assigned {
		e.assignedZones.Store(id, struct{}{})
		if !slices.Contains(freed, id) { // else rules of its former holder may stay, and would not be recorded
			e.zoneUsers[id] = map[model.DPID]struct{}{}
		}
	}
}
