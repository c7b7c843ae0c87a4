package rest

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
)

// keptBridges says that bridges of a tunnel network that is deleted stay, because VMs are
// still plugged into them. It is empty if none is. Only the leader sees the hosts; others
// go by the ports that are stored.
func keptBridges(db state.Snapshot, n *model.Network) string {
	segment, ok := n.Segment()
	if !ok || !n.Type.IsTunnel() {
		return ""
	}
	bridge := model.TenantBridge(segment)
	var ports []string
	seen := false
	for i := range db.InterfacesByBridge(bridge) {
		seen = true
		if i.Name != bridge && i.Name != model.TenantPatchPort(segment) {
			ports = append(ports, fmt.Sprintf("%s of node %s", model.Shown(i.Name), model.Shown(i.Hostname)))
		}
	}
	if len(ports) > 0 {
		slices.Sort(ports)
		if more := len(ports) - maxWarnings; more > 0 {
			ports = append(ports[:maxWarnings], fmt.Sprintf("%d more", more))
		}
		return fmt.Sprintf("bridge %s stays as long as VMs are plugged into it: port %s", bridge, strings.Join(ports, ", "))
	}
	if !seen && n.HasDedicatedBridge() {
		for range db.PortsByNetwork(n.ID) {
			return fmt.Sprintf("the network still has ports; bridge %s stays on nodes where VMs are plugged into it", bridge)
		}
	}
	return ""
}
