package diagnosis

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/internal/reserved"
)

// Written returns the warnings for the write of an object: its own, and what it does to others.
func Written(db state.Snapshot, o model.Object) []*model.Problem {
	var vms, outside []string
	for _, p := range reserved.Ports(db.View, o) {
		vms = append(vms, fmt.Sprintf("%s (%s)", model.Shown(p.QualifiedVMName()), p.MAC))
	}
	out := append(atWrite(db, o), listing("these VMs need other addresses, because kvnet responds for theirs: ", vms)...)
	n, ok := o.(*model.Network)
	if !ok || !n.Prefix().IsValid() {
		return out
	}
	prefix := n.Prefix()
	for b := range db.LoadBalancersByNetwork(n.ID) {
		if b.VIP.IsValid() && !prefix.Contains(b.VIP) {
			outside = append(outside, fmt.Sprintf("%s (%s)", model.RefOf(b), b.VIP))
		}
	}
	for p := range db.PortsByNetwork(n.ID) {
		if p.IP.Is4() && !prefix.Contains(p.IP) {
			outside = append(outside, fmt.Sprintf("VM %s (%s)", model.Shown(p.QualifiedVMName()), p.IP))
		}
	}
	return append(out, listing(fmt.Sprintf("still in the network, but outside of its cidr %s: ", prefix), outside)...)
}

// WrittenNodes is Written for several nodes, with few warnings in all.
func WrittenNodes(db state.Snapshot, nodes []*model.Node) (out []*model.Problem) {
	for _, n := range nodes {
		out = append(out, atWrite(db, n)...)
		out = append(out, sharedNodeAddress(db, n)...)
	}
	return bounded(out)
}

// NewUplinks warns if written nodes have new uplinks, and perhaps no agent to check them. Only the leader knows
// which hosts have one.
func NewUplinks(before, db state.Snapshot, hostnames []string) []*model.Problem {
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

// Orphaned warns of the objects that still depend on a deleted object, or on the former version of a router. old may be nil.
func Orphaned(db state.Snapshot, old model.Object) []*model.Problem {
	var users []string
	switch o := old.(type) {
	case *model.Network:
		users = slices.Concat(refs(db.RoutersByInternal(o.ID)), refs(db.RoutersByExternal(o.ID)), refs(db.LoadBalancersByNetwork(o.ID)))
		if ports := db.PortsByNetwork(o.ID); exists(ports) {
			users = append(users, countOf(ports))
		}
		if len(users) > 0 {
			return warnf("these objects still refer to the deleted network: %s", joinFirst(users, maxWarnings, ", "))
		}
	case *model.Router:
		for _, id := range o.Internal {
			for b := range db.LoadBalancersByNetwork(id) {
				if !exists(db.RoutersByInternal(id)) {
					users = append(users, model.Shown(b.Name))
				}
			}
		}
		return listing("these load balancers do not work until a router has their network again: ", users)
	case *model.SecurityGroup:
		if ports := db.PortsByGroup(o.ID); exists(ports) && db.SecurityGroup(o.ID) == nil {
			return warnf("the security group is still used by %s: traffic that only its rules allowed is now dropped", countOf(ports))
		}
	case *model.Node:
		if ports := db.PortsByDevice(o.IntegrationDPID()); o.IntegrationDPID() != 0 && exists(ports) {
			return warnf("the node still has %s: its VMs have no traffic until the node is recreated", countOf(ports))
		}
	}
	return nil
}

// KeptBridges says that bridges of a tunnel network that is deleted stay, because VMs are
// still plugged into them. It is empty if none is. Only the leader sees the hosts; others
// go by the ports that are stored.
func KeptBridges(db state.Snapshot, n *model.Network) []*model.Problem {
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
		return warnf("the network still has ports; bridge %s stays on nodes where VMs are plugged into it", bridge)
	}
	return listing("bridge "+bridge+" stays as long as VMs are plugged into it: port ", ports)
}

// listing returns a warning that ends with the first names in sorted order, or none without names.
func listing(text string, names []string) []*model.Problem {
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return warnf("%s%s", text, joinFirst(names, maxWarnings, ", "))
}

func joinFirst(names []string, most int, separator string) string {
	if more := len(names) - most; more > 0 {
		names = append(names[:most:most], fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, separator)
}

func refs[T model.Object](objects iter.Seq[T]) (out []string) {
	for o := range objects {
		out = append(out, model.RefOf(o).String())
	}
	return out
}

func countOf(ports iter.Seq[*model.Port]) string {
	return spelling.Count(len(slices.Collect(ports)), "port")
}
