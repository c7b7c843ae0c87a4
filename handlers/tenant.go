package handlers

import (
	"slices"
	"strings"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
)

// TenantBridge is a worker's bridge for a tunnel network.
type TenantBridge struct {
	Worker string
	DPID   model.DPID
	Tunnel model.DPID // the worker's br-tun, where the way to other nodes begins
}

// TenantBridges returns the bridges that a tunnel network has, on all workers.
func TenantBridges(db state.View, network string) []TenantBridge {
	return tenantBridges.Of(db, network)
}

var tenantBridges = state.NewFact(func(db state.View, network string) (out []TenantBridge) {
	t := TunnelOf(db, network)
	if t == (Tunnel{}) || t.Problem != nil {
		return nil
	}
	var on []worker
	if t.dedicated {
		on = workers.Of(db, struct{}{})
	} else {
		on = possibleWorkers.Of(db, network)
	}
	for _, w := range on {
		if t.dedicated || slices.Contains(bridgesInUse.Of(db, networkOnNode{network, w.hostname}), t.Segment) {
			out = append(out, TenantBridge{w.hostname, model.TenantDPID(w.hostname, t.Segment), w.tunnel})
		}
	}
	return out
})

// Endpoint is the br-tun of a worker.
type Endpoint struct {
	Worker string
	DPID   model.DPID
}

// EndpointsOf returns the br-tun of each worker with a port of a tunnel network. Only they need to know
// where its VMs and its gateway are. Of several workers that name one bridge, only the first counts.
func EndpointsOf(db state.View, network string) []Endpoint { return endpoints.Of(db, network) }

var endpoints = state.NewFact(func(db state.View, network string) (out []Endpoint) {
	for _, w := range possibleWorkers.Of(db, network) {
		if w.tunnel != 0 && len(bridgesInUse.Of(db, networkOnNode{network, w.hostname})) > 0 {
			out = append(out, Endpoint{w.hostname, w.tunnel})
		}
	}
	return dedup.By(out, func(e Endpoint) model.DPID { return e.DPID })
})

type worker struct {
	hostname string
	tunnel   model.DPID
}

// workers are the nodes that VMs may run on, by hostname.
var workers = state.NewFact(func(db state.View, _ struct{}) (out []worker) {
	for n := range db.Nodes() {
		if hasTenantBridges(n) {
			out = append(out, worker{n.Hostname, n.TunnelDPID()})
		}
	}
	return out
})

// smallNetwork is the number of ports up to which a network's workers are found from its ports. Asking
// every worker about every network would grow with their product, and reading every port of a large
// network after each change with its size.
const smallNetwork = 64

// possibleWorkers include all workers with a port of a network, by hostname.
var possibleWorkers = state.NewFact(func(db state.View, network string) (out []worker) {
	if isLarge.Of(db, network) || TunnelOf(db, network) == (Tunnel{}) && hasPortAnywhere.Of(db, network) {
		return workers.Of(db, struct{}{})
	}
	for p := range db.PortsByNetwork(network) {
		for _, l := range locationsOf(db, p) {
			out = append(out, worker{l.worker, db.Node(l.worker).TunnelDPID()})
		}
	}
	slices.SortFunc(out, func(a, b worker) int { return strings.Compare(a.hostname, b.hostname) })
	return slices.Compact(out)
})

var isLarge = state.NewFact(func(db state.View, network string) bool {
	ports := 0
	for range db.PortsByNetwork(network) {
		if ports++; ports > smallNetwork {
			return true
		}
	}
	return false
})

// hasTenantBridges reports whether VMs of tunnel networks may run on a node. One that is
// being drained keeps its bridges as long as VMs leave it.
func hasTenantBridges(n *model.Node) bool {
	return n.RunsVMs() || n.Type == model.NodeOther
}
