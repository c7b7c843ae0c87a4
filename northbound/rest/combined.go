package rest

import (
	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

// checkCombined refuses writes of nodes after which a combined node could not work.
func checkCombined(db state.Snapshot, changes []store.Write) error {
	var f model.Faults
	written := map[string]bool{}
	var all []*model.Node
	for _, w := range changes {
		n := w.New.(*model.Node)
		n.Validate(&f) // the body may have left enableGateway out
		written[n.Hostname], all = true, append(all, n)
	}
	for n := range db.Nodes() {
		if !written[n.Hostname] {
			all = append(all, n)
		}
	}
	gateways := map[model.DPID]*model.Node{}
	for _, n := range all {
		if !n.IsCombined() {
			continue
		}
		if g := gateways[n.GatewayDPID()]; g != nil && written[g.Hostname] {
			f.Add("enableGateway of node %q: its %s would have the datapath id of that on node %q, because the id is made from the hostname",
				model.Shown(g.Hostname), model.BridgeGateway, model.Shown(n.Hostname))
		}
		gateways[n.GatewayDPID()] = n
	}
	for _, n := range all {
		check := func(field string, id model.DeviceID) {
			d, _ := id.DPID()
			if g := gateways[d]; g != nil && (written[n.Hostname] || written[g.Hostname]) {
				f.Add("%s of node %q: %s is the datapath id of %s on node %q, which has enableGateway; choose another",
					field, model.Shown(n.Hostname), id, model.BridgeGateway, model.Shown(g.Hostname))
			}
		}
		check("integrationBridge", n.IntegrationBridge)
		check("tunnelBridge", n.TunnelBridge)
		for _, p := range n.PhysIntfs {
			check("physBridgeId", p.PhysBridge)
		}
	}
	return f.Err()
}
