package hosts

import (
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/bridges"
	"kvnet/southbound/vswitch"
)

// observation is what the state has to know of a node. known is false as long as its
// database has neither answered nor refused.
func (m *Manager) observation(name string) (o state.Observation, known bool) {
	o.Hostname = name
	n := m.nodes[name]
	if n == nil {
		return o, true
	}
	o.Host = &model.Host{Hostname: name, InitRequest: n.InitRequest}
	if first := m.owner(n.ManagementIP); first != n {
		o.Host.Reason = fmt.Sprintf("managementIp %s is already used by node %s", n.ManagementIP, first.Hostname)
		return o, true
	}
	h := m.hosts[n.ManagementIP]
	if h == nil || !h.heard {
		return o, false
	}
	r := h.report
	o.Host.InitRequest = h.request
	o.Host.Reason = r.Reason
	if o.Host.Reason == "" {
		o.Host.Reason, o.Host.Misconfiguration = h.unmanaged, h.misconfiguration
	}
	o.Host.Reachable = r.Connected
	o.Host.Managed = r.Connected && o.Host.Reason == ""
	o.Host.Unsupported, o.Host.Datapath, o.Host.Agent = r.Connected && r.Unsupported, r.Datapath, r.Agent
	o.Host.SharedUplink, o.Host.MACs = r.SharedUplink, r.MACs
	o.Host.EgressFault = r.EgressFault
	if r.Database != "" {
		o.Host.TunnelPorts = new(r.TunnelPorts)
	}
	o.Host.LockedOut = r.Connected && r.LockedOut
	o.Host.Settled = r.Settled && r.Revision == h.revision
	for _, p := range r.Problems {
		if p.Minor || tenant(n, p) {
			o.Host.OtherFaults = append(o.Host.OtherFaults, p.String())
		} else {
			o.Host.Faults = append(o.Host.Faults, p.String())
		}
	}
	o.Host.OtherFaults = slices.Concat(o.Host.OtherFaults, h.problems, r.Agent.Problems)
	for _, i := range r.Interfaces {
		mac, _ := model.ParseMAC(i.AttachedMAC) // a text that is no address says of no VM
		o.Interfaces = append(o.Interfaces, model.Interface{
			Hostname: name, Name: i.Name, Bridge: i.Bridge, DPID: i.Switch, Up: i.Up, AttachedMAC: mac, ID: i.ID, Tag: i.Tag, Plugin: i.Plugin, Pod: i.Pod,
			ClusterIngress: i.ClusterIngress, IPRequest: i.IPRequest,
		})
	}
	return o, true
}

// tenant reports whether a problem is about none of the bridges that every node needs.
func tenant(n *model.Node, p vswitch.Problem) bool {
	return p.Bridge != model.BridgeIntegration && p.Bridge != model.BridgeTunnel && p.Bridge != n.GatewayBridge() &&
		!slices.ContainsFunc(n.PhysIntfs, func(i model.PhysicalIntf) bool {
			name := model.PhysicalBridge(i.Network)
			return p.Bridge == name || p.Bridge == bridges.AlternateName(name)
		})
}
