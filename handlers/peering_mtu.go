package handlers

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// Narrower returns those of a peer's subnets whose MTU is smaller than that of one of the router's tunnel networks.
func (t RoutingTable) Narrower(peer Peer) (narrow []Subnet) {
	own := t.Tunnels()
	for _, s := range peer.Subnets {
		if s.MTU != 0 && slices.ContainsFunc(own, func(o Subnet) bool { return o.MTU > s.MTU }) {
			narrow = append(narrow, s)
		}
	}
	return narrow
}

// FragmentsForPeers reports whether a worker's br-tun may punt packets that exceed the MTU of a peer.
func FragmentsForPeers(db state.View, worker string) bool { return fragmentingWorkers.Of(db, worker) }

var fragmentingWorkers = state.NewFact(func(db state.View, worker string) bool {
	return slices.ContainsFunc(NetworksOn(db, worker), func(id string) bool { return besideNarrowerPeer.Of(db, id) })
})

// besideNarrowerPeer reports whether a router of a network has a peer with a smaller MTU.
var besideNarrowerPeer = state.NewFact(func(db state.View, network string) bool {
	for r := range db.RoutersByInternal(network) {
		if hasNarrowerPeer(db, r) || hasNarrowerPeer(db.In(model.IPv6), r) {
			return true
		}
	}
	return false
})

func hasNarrowerPeer(db state.View, r *model.Router) bool {
	return slices.ContainsFunc(r.Peerings, func(p model.Peering) bool {
		return len(RoutingTableOf(db, r.Name).Narrower(PeerOf(db, r.Name, p.Router))) > 0
	})
}

// WorkerZoneOf returns Site.WorkerZone of a router, which a failover does not change.
func WorkerZoneOf(db state.View, router string) uint16 { return workerZones.Of(db, router) }

var workerZones = state.NewFact(func(db state.View, router string) uint16 { return SiteOf(db.In(model.IPv4), router).WorkerZone })

// IsTunnelBridge reports whether a switch is the br-tun of a node.
func IsTunnelBridge(db state.View, sw model.DPID) bool {
	n := db.NodeByBridge(sw)
	return n != nil && n.TunnelDPID() == sw
}
