package hosts

import (
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/vswitch"
)

// tunnels are the networks that travel in tunnels. All nodes need them, so they are
// gathered once for each change of networks.
type tunnels struct {
	version   uint64
	networks  []*model.Network
	essential []*model.Network // those that give the same bridges: one of each type, and all that contend for a tenant bridge
	created   map[string]int64 // since when there is the network, by tenant bridge
	dedicated map[string]bool  // the tenant bridges that some network wants on every worker
}

func (t *tunnels) update(db state.Snapshot) {
	version := db.Version(model.KindNetwork)
	if t.created != nil && version == t.version {
		return
	}
	*t = tunnels{version: version, created: map[string]int64{}, dedicated: map[string]bool{}}
	for n := range db.Networks() {
		if !n.Type.IsTunnel() {
			continue
		}
		t.networks = append(t.networks, n)
		if name := tenantBridge(n); name != "" {
			t.dedicated[name] = t.dedicated[name] || n.HasDedicatedBridge()
			if c, taken := t.created[name]; !taken || n.Created < c {
				t.created[name] = n.Created
			}
		}
	}
	types := map[model.NetworkType]bool{}
	for _, n := range t.networks {
		if !types[n.Type] || n.HasDedicatedBridge() || t.dedicated[tenantBridge(n)] {
			t.essential = append(t.essential, n)
		}
		types[n.Type] = true
	}
}

// forHost returns the networks as bridges.OfNode must see them for one host: a network
// keeps its dedicated bridge there for as long as that bridge is in use.
func (t *tunnels) forHost(inUse map[string]bool) []*model.Network {
	if len(inUse) == 0 {
		return t.essential
	}
	networks := slices.Clone(t.networks)
	for i, n := range networks {
		if !n.HasDedicatedBridge() && inUse[tenantBridge(n)] {
			kept := *n
			kept.DedicatedBridge = nil
			networks[i] = &kept
		}
	}
	return networks
}

// tenantBridge returns the name of a network's bridge, or "" if it has no segment id.
func tenantBridge(n *model.Network) string {
	if segment, ok := n.Segment(); ok {
		return model.TenantBridge(segment)
	}
	return ""
}

// tenantBridgesInUse returns the tenant bridges that have an interface besides their local
// port and their patch port.
func tenantBridgesInUse(interfaces []vswitch.Interface) map[string]bool {
	inUse := map[string]bool{}
	for _, i := range interfaces {
		segment, tenant := strings.CutPrefix(i.Bridge, model.BridgeIntegration+"-")
		if tenant && i.Name != i.Bridge && i.Name != model.TenantPatchPrefix+segment {
			inUse[i.Bridge] = true
		}
	}
	return inUse
}
