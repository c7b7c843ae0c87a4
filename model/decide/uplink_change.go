package decide

import (
	"cmp"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/model/uplinks"
)

// UplinkChange names a patch port that leads to an uplink which has begun to work anew: by another interface or NIC, or after
// it had no carrier. Physical switches may then have the MACs and multicast groups behind it on the wrong port.
type UplinkChange struct {
	Switch model.DPID
	Port   string
}

// ChangedUplinks finds such changes in the nodes' statuses. These are stored, so a new leader finds what has changed
// without one, and a takeover alone is no change.
func ChangedUplinks(db state.View, changes []model.Change) (out []UplinkChange) {
	for _, c := range changes {
		if c.Kind != model.KindNodeStatus {
			continue
		}
		old, now := model.OldNew[*model.NodeStatus](c)
		n := db.Node(c.Key)
		if old == nil || now == nil || n == nil || !old.UplinksKnown {
			continue
		}
		for _, u := range now.Uplinks {
			former := uplinkOf(old.Uplinks, u.Network)
			former.NICs = cmp.Or(former.NICs, u.NICs) // an agent's first report is no change
			if u == former || u.Port == "" || u.NoCarrier {
				continue
			}
			out = append(out, UplinkChange{n.IntegrationDPID(), model.PatchPort(u.Network)})
			if n.IsCombined() {
				out = append(out, UplinkChange{n.GatewayDPID(), n.GatewayPatchPort(u.Network)})
			}
		}
	}
	return out
}

// uplinkOf returns the zero value if the list lacks the physical network.
func uplinkOf(list []model.UplinkStatus, network string) model.UplinkStatus {
	for _, u := range list {
		if u.Network == network {
			return u
		}
	}
	return model.UplinkStatus{}
}

// uplinkStatuses decides NodeStatus.Uplinks for a managed host.
func uplinkStatuses(db state.Snapshot, n *model.Node, host *model.Host, stored []model.UplinkStatus) (out []model.UplinkStatus) {
	for _, p := range n.PhysIntfs {
		if uplinkOf(out, p.Network).Network != "" {
			continue
		}
		u := uplinkOf(stored, p.Network)
		u.Network = p.Network
		u.Port = attachedPort(db, n.Hostname, p)
		u.NICs = cmp.Or(host.Agent.ActiveNICs[p.Intf], u.NICs)
		if host.Settled { // a new leader's first reports lack the carriers of the host's bridges
			i := db.Interface(n.Hostname, p.Intf)
			u.NoCarrier = i == nil || !i.Up
		}
		out = append(out, u)
	}
	return out
}

// attachedPort returns the port that joins a physical bridge to its uplink, if Open vSwitch reports its link as up.
func attachedPort(db state.Snapshot, hostname string, p model.PhysicalIntf) string {
	patch := db.Interface(hostname, model.PatchPortPeer(p.Network))
	if patch == nil {
		return ""
	}
	candidates := []string{
		uplinks.Veth(p.Intf).Inner,
		uplinks.Patch(p.Intf).Inner,
		uplinks.Patch(model.PhysicalBridge(p.Network)).Inner, // the host keeps br-NAME
		p.Intf, // last, because a Linux bridge is listed as a port too
	}
	for _, name := range candidates {
		if i := db.Interface(hostname, name); i != nil && i.Bridge == patch.Bridge && i.Up {
			return name
		}
	}
	return ""
}
