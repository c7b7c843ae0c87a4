package diagnosis

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis/reserved"
)

// Write is the creation, replacement or deletion of an object.
type Write struct {
	Before, After state.Snapshot
	// Old is nil for a creation, and New for a deletion.
	Old, New model.Object
	// Request is the body of a replacement.
	Request api.Object
}

// asWritten returns New without what it keeps of Old, such as a router's gateway.
func (w Write) asWritten() model.Object {
	if w.Request == nil || w.New.Kind() == model.KindNetwork || api.Unallocated(w.Request) != nil {
		return w.New
	}
	return w.Request.Apply(nil)
}

// Written returns the warnings for a write: the object's findings, and what it does to others.
func Written(w Write) lint.Findings {
	out := slices.Concat(orphaned(w), droppedFields(w), crowdedOut(w))
	if w.New != nil {
		out = slices.Concat(out, Findings(w.After, w.asWritten(), lint.OnWrite).Bounded(), reservedFromVMs(w.After, w.New))
	}
	if n, ok := w.New.(*model.Network); ok {
		old, _ := w.Old.(*model.Network)
		out = append(out, leftOutside(w.After, old, n)...)
		if old != nil {
			out = append(out, changedIPv6(w.After, old.Addressing6(), n)...)
		}
	}
	out = append(out, harmed(w.Before, w.After, dependents(w), out)...)
	return slices.DeleteFunc(out, func(f lint.Finding) bool { return f.MayPass })
}

// reservedFromVMs lists the VMs for whose addresses kvnet responds because of an object.
func reservedFromVMs(db state.Snapshot, o model.Object) lint.Findings {
	var vms []lint.Mention
	for _, p := range reserved.Ports(db.View, o) {
		vms = append(vms, mention(p, "%s (%s)", model.Shown(p.QualifiedVMName()), p.MAC))
	}
	return listObjects("these VMs need other addresses, because kvnet responds for theirs: ", vms)
}

// leftOutside lists the objects of a network whose addresses are not in its prefix. old may be nil.
func leftOutside(db state.Snapshot, old, n *model.Network) lint.Findings {
	prefix := n.Prefix()
	if !prefix.IsValid() {
		return nil
	}
	var outside []lint.Mention
	for b := range db.LoadBalancersByNetwork(n.ID) {
		if b.VIP.IsValid() && !prefix.Contains(b.VIP) {
			outside = append(outside, mention(b, "%s (%s)", model.RefOf(b), b.VIP))
		}
	}
	for p := range db.PortsByNetwork(n.ID) {
		if p.IP.Is4() && !prefix.Contains(p.IP) {
			outside = append(outside, mention(p, "%s (%s)", model.Workload(model.Shown(p.QualifiedVMName())), p.IP))
		}
	}
	// An external address may be outside on purpose, so it counts only if this write has put it there.
	addExternal := func(o model.Object, ip netip.Addr) {
		if old != nil && old.Prefix().Contains(ip) && !n.InPrefixOrFloatingPool(ip) {
			outside = append(outside, mention(o, "%s (%s)", model.RefOf(o), ip))
		}
	}
	for r := range db.RoutersByExternal(n.ID) {
		addExternal(r, r.SNATIP())
		for f := range db.FloatingIPsByRouter(r.Name) {
			addExternal(f, f.FloatingIP)
		}
	}
	return listObjects(fmt.Sprintf("still in the network, but outside of its cidr %s: ", prefix), outside)
}

// WrittenNodes is Written for several nodes, with few warnings in all.
func WrittenNodes(before, db state.Snapshot, nodes []*model.Node) (out lint.Findings) {
	var others []model.Object
	for _, n := range nodes {
		out = append(out, Findings(db, n, lint.OnWrite)...)
		if old := before.Node(n.Hostname); old != nil {
			others = append(others, dependents(Write{Before: before, After: db, Old: old, New: n})...)
		}
	}
	return append(out, harmed(before, db, others, out)...).Bounded()
}

// NewUplinks warns if written nodes have new uplinks, and perhaps no agent to check them. Only the leader knows
// which hosts have one.
func NewUplinks(before, db state.Snapshot, hostnames []string) lint.Findings {
	var unchecked []string
	for _, hostname := range slices.Compact(slices.Sorted(slices.Values(hostnames))) {
		old, n, h := before.Node(hostname), db.Node(hostname), before.Host(hostname)
		if n == nil || n.Type == model.NodeOther || h != nil && h.Agent.Version != "" {
			continue
		}
		for _, p := range n.PhysIntfs {
			named := old != nil && slices.ContainsFunc(old.PhysIntfs, func(o model.PhysicalIntf) bool { return o.Intf == p.Intf })
			if inOVS := before.Interface(hostname, p.Intf) != nil; !named && !inOVS {
				unchecked = append(unchecked, model.Shown(p.Intf)+" of node "+model.Shown(hostname))
			}
		}
	}
	return listing("phyIntfs: without kvnet agent, a host loses the addresses of an uplink that is not an Open "+
		"vSwitch bridge; check that an agent runs, or that there is no address on ", unchecked)
}

// KeptBridges says that bridges of a tunnel network that is deleted stay, because VMs are
// still plugged into them. It is empty if none is. Only the leader sees the hosts; others
// go by the ports that are stored.
func KeptBridges(db state.Snapshot, n *model.Network) lint.Findings {
	segment, ok := n.Segment()
	if !ok || !n.Type.IsTunnel() {
		return nil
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
	if !seen && n.HasDedicatedBridge() && exists(db.PortsByNetwork(n.ID)) {
		return lint.Found("the network still has ports; bridge %s stays on nodes where VMs are plugged into it", bridge)
	}
	return listing("bridge "+bridge+" stays as long as VMs are plugged into it: port ", ports)
}
