package handlers

import (
	"kvnet/model"
	"kvnet/model/state"
)

// Bridge names a bridge for people.
type Bridge struct{ Node, Name string }

// String returns both names, such as "br-int of w1".
func (b Bridge) String() string { return b.Name + " of " + b.Node }

// Bridges returns all bridges for which handlers compute rules, by datapath id. It reads all nodes and
// networks, so it is for reports and not for handlers.
func Bridges(db state.View) map[model.DPID]Bridge {
	db = db.CacheFacts()
	out := map[model.DPID]Bridge{}
	for n := range db.Nodes() {
		if !n.HasRole() {
			continue
		}
		for _, p := range n.PhysIntfs {
			if d, _ := p.PhysBridge.DPID(); n.IsDedicatedGateway() {
				out[d] = Bridge{n.Hostname, model.PhysicalBridge(p.Network)}
			}
		}
		out[n.TunnelDPID()], out[n.IntegrationDPID()] = Bridge{n.Hostname, model.BridgeTunnel}, Bridge{n.Hostname, model.BridgeIntegration}
		if n.IsCombined() {
			out[n.GatewayDPID()] = Bridge{n.Hostname, model.BridgeGateway}
		}
	}
	occupied := occupiedBridges(db)
	for n := range db.Networks() {
		segment, _ := n.Segment()
		if !n.HasDedicatedBridge() && !occupied[model.TenantBridge(segment)] {
			continue // TenantBridges would locate each of its ports to find none
		}
		for _, b := range TenantBridges(db, n.ID) {
			if db.Node(b.Worker).RunsVMs() {
				out[b.DPID] = Bridge{b.Worker, model.TenantBridge(segment)}
			}
		}
	}
	delete(out, 0)
	return out
}

// occupiedBridges returns the names of the bridges that have an interface of a VM on any node.
func occupiedBridges(db state.View) map[string]bool {
	names := map[string]bool{}
	for s := range db.PortStatuses() {
		for _, x := range s.Plugs() {
			names[x.Bridge] = true
		}
	}
	for s := range db.NodeStatuses() {
		for _, i := range s.Unbound {
			names[i.Bridge] = true
		}
	}
	return names
}
