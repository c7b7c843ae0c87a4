package handlers

import (
	"bytes"
	"cmp"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// NetworksOn returns the ids of the networks with a port on a worker, ascending.
func NetworksOn(db state.View, hostname string) []string { return networksOn.Of(db, hostname) }

var networksOn = state.NewFact(func(db state.View, hostname string) []string {
	n := db.Node(hostname)
	if n == nil {
		return nil
	}
	ids := db.NetworksByDevice(n.IntegrationDPID())
	if takesUnbound(db, hostname) {
		ids = append(ids, networksAnywhere.Of(db, struct{}{})...)
		slices.Sort(ids)
	}
	return slices.Compact(ids)
})

// networksAnywhere are the networks with a port that may be on any worker.
var networksAnywhere = state.NewFact(func(db state.View, _ struct{}) (ids []string) {
	for n := range db.Networks() {
		if !n.Type.IsTunnel() && hasPortAnywhere.Of(db, n.ID) {
			ids = append(ids, n.ID)
		}
	}
	return ids
})

var hasPortAnywhere = state.NewFact(func(db state.View, network string) bool {
	for key := range db.PortsWithoutDevice(network) {
		if MayBeAnywhere(db, db.PortByKey(key)) {
			return true
		}
	}
	return false
})

// PortsOn returns the ports of the view's family that may have Attachments on a worker, by MAC.
func PortsOn(db state.View, hostname string) (ports []*model.Port) {
	lists := portsSharingMeters(db, hostname)
	if takesUnbound(db, hostname) {
		lists = append(lists, portsSharingMeters(db, "")...)
	}
	var keys []string
	for _, list := range lists {
		keys = slices.AppendSeq(keys, list)
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if p := db.PortByKey(key); p != nil {
			ports = append(ports, p)
		}
	}
	return ports
}

// LocalPorts are the ports of one network on one bridge.
type LocalPorts struct {
	// Tenant is Switch.Tenant of the bridge.
	Tenant uint32
	// Bound are the ports with an interface there, migration targets included.
	Bound []model.MAC
	// Unbound says that there are unbound ports.
	Unbound bool
}

// LocalPortsOf returns the ports of a network on a worker, for each bridge that has some.
func LocalPortsOf(db state.View, hostname, network string) []LocalPorts {
	return localPorts.Of(db, networkOnNode{network, hostname})
}

var localPorts = state.NewFact(func(db state.View, k networkOnNode) (out []LocalPorts) {
	segment, missing := SegmentOn(db, k.hostname, k.network)
	if missing != nil {
		return nil
	}
	at := func(tenant uint32) *LocalPorts {
		i := slices.IndexFunc(out, func(l LocalPorts) bool { return l.Tenant == tenant })
		if i < 0 {
			i, out = len(out), append(out, LocalPorts{Tenant: tenant})
		}
		return &out[i]
	}
	if n := db.Node(k.hostname); n != nil {
		for _, p := range portsOnWorker.Of(db, networkOnWorker{k, n.IntegrationDPID()}) {
			switch {
			// A learning br-int would take what br-tun sends for a VM's, and flood it into provider networks.
			case p.tenant == 0 && segment.IsTunnel() && !InterfacesKnown(db, k.hostname):
			case p.bound:
				ports := at(p.tenant)
				ports.Bound = append(ports.Bound, p.mac)
			default:
				at(p.tenant).Unbound = true
			}
		}
	}
	if anywhereOn(db, k) {
		at(0).Unbound = true
	}
	slices.SortFunc(out, func(a, b LocalPorts) int { return int(a.Tenant) - int(b.Tenant) })
	return out
})

type networkOnWorker struct {
	networkOnNode
	integration model.DPID
}

// localPort is a bound port on a bridge, or stands for all unbound ones there.
type localPort struct {
	tenant uint32
	bound  bool
	mac    model.MAC
}

var portsOnWorker = state.NewUnion(
	func(k networkOnWorker) state.PortList { return state.OnDevice(k.network, k.integration) },
	func(db state.View, k networkOnWorker, p *model.Port) (out []localPort) {
		for _, l := range locationsOf(db, p) {
			switch {
			case p.NetworkID != k.network || l.worker != k.hostname:
			case l.intf == "":
				out = append(out, localPort{tenant: l.tenant})
			default:
				out = append(out, localPort{l.tenant, true, p.MAC})
			}
		}
		return out
	},
	func(a, b localPort) int {
		if a.bound != b.bound {
			if a.bound {
				return 1
			}
			return -1
		}
		return cmp.Or(cmp.Compare(a.tenant, b.tenant), bytes.Compare(a.mac[:], b.mac[:]))
	})

// hasLocalPort reports whether a port of a network names a worker or was seen there.
func hasLocalPort(db state.View, k networkOnNode) bool {
	n := db.Node(k.hostname)
	if n == nil {
		return false
	}
	for range db.PortsByPlace(k.network, n.IntegrationDPID()) {
		return true
	}
	for range db.PortStatusesByPlace(k.network, n.IntegrationDPID()) {
		return true
	}
	return false
}

func anywhereOn(db state.View, k networkOnNode) bool {
	return TunnelOf(db, k.network) == Tunnel{} && hasPortAnywhere.Of(db, k.network) && takesUnbound(db, k.hostname)
}

// BridgesInUse returns Switch.Tenant of a worker's bridges with a port of a network, ascending. That changes
// far less often than the ports do.
func BridgesInUse(db state.View, hostname, network string) []uint32 {
	return bridgesInUse.Of(db, networkOnNode{network, hostname})
}

var bridgesInUse = state.NewFact(func(db state.View, k networkOnNode) (tenants []uint32) {
	if !hasLocalPort(db, k) && !anywhereOn(db, k) {
		return nil // the usual case needs no second fact
	}
	for _, l := range localPorts.Of(db, k) {
		tenants = append(tenants, l.Tenant)
	}
	return tenants
})
