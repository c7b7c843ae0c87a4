package decide

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// FloatingNetworks decides NodeStatus.FloatingNetworks. A node gains a network when its uplink works and an upstream
// router has responded to it. It loses one by a fault that would move a router. What is unknown changes nothing.
func FloatingNetworks(db state.Snapshot, n *model.Node, carriers map[Uplink]Condition, stored []string) (ids []string) {
	if !n.IsCombined() || n.Drained || n.Cordoned {
		return nil
	}
	for _, id := range distributingNetworks.Of(db.View, struct{}{}) {
		uplink := need{network: db.Network(id), external: true}.on(db, n, carriers)
		upstream := upstreamCondition(db, n, id)
		switch {
		case uplink == ConditionFailed || upstream == ConditionFailed:
		case uplink == ConditionWorking && upstream == ConditionWorking, slices.Contains(stored, id):
			ids = append(ids, id)
		}
	}
	return ids
}

// upstreamCondition says whether a gateway reaches the upstream routers of an external network. One that fails decides.
func upstreamCondition(db state.Snapshot, gateway *model.Node, network string) Condition {
	all := ConditionUnknown
	for _, ip := range upstreamRouters.Of(db.View, network) {
		h := db.NextHop(network, ip)
		if h == nil {
			continue
		}
		switch (need{nextHop: h}).on(db, gateway, nil) {
		case ConditionFailed:
			return ConditionFailed
		case ConditionWorking:
			all = ConditionWorking
		}
	}
	return all
}

var distributingNetworks = state.NewFact(func(db state.View, _ struct{}) (ids []string) {
	for n := range db.Networks() {
		if n.DistributesFloatingIPs() {
			ids = append(ids, n.ID)
		}
	}
	slices.Sort(ids)
	return ids
})

// upstreamRouters are the IPv4 next hops of an external network's routers.
var upstreamRouters = state.NewFact(func(db state.View, network string) (ips []netip.Addr) {
	for r := range db.RoutersByExternal(network) {
		if r.Peer != nil && r.Peer.IP.Is4() {
			ips = append(ips, r.Peer.IP)
		}
	}
	slices.SortFunc(ips, netip.Addr.Compare)
	return slices.Compact(ips)
})
