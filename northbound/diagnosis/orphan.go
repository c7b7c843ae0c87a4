package diagnosis

import (
	"fmt"
	"iter"
	"slices"

	"kvnet/internal/dedup"
	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// orphaned warns of the objects that depend on what a write has removed. Their rules wait for it.
func orphaned(w Write) lint.Findings {
	db := w.After
	switch old := w.Old.(type) {
	case *model.Network:
		if w.New == nil {
			return usersOfDeletedNetwork(db, old.ID)
		}
	case *model.Router:
		return append(unroutedLoadBalancers(db, old), strandedFloatingIPs(db, old)...)
	case *model.Port:
		return lostMembers(w.Before, db, old)
	case *model.SecurityGroup:
		if ports := refs(db.PortsByGroup(old.ID)); w.New == nil && len(ports) > 0 {
			return lint.Found("the security group is still used by %s: traffic that only its rules allowed is now dropped",
				spelling.Count(len(ports), "port")).Concerning(ports...)
		}
	case *model.Node:
		if w.New == nil {
			return append(portsOfDeletedNode(w, old), routersOfLastGateway(w, old)...)
		}
	}
	return nil
}

// portsOfDeletedNode counts the ports that name the node's bridge, or are bound there.
func portsOfDeletedNode(w Write, node *model.Node) lint.Findings {
	bridge := node.IntegrationDPID()
	if bridge == 0 {
		return nil
	}
	ports := refs(w.After.PortsByDevice(bridge))
	for key := range w.Before.PortStatusesByDevice(bridge) {
		if p := w.After.PortByKey(key); p != nil {
			ports = append(ports, model.RefOf(p))
		}
	}
	if ports = dedup.List(ports); len(ports) == 0 {
		return nil
	}
	return lint.Found("the node still has %s: its VMs have no traffic until the node is recreated",
		spelling.Count(len(ports), "port")).Concerning(ports...)
}

// routersOfLastGateway lists the routers of a deleted node, if no gateway is left to take them.
func routersOfLastGateway(w Write, node *model.Node) lint.Findings {
	if exists(w.After.Gateways()) {
		return nil
	}
	var routers []lint.Mention
	for name := range w.Before.RoutersByGateway(node.Hostname) {
		if r := w.After.Router(name); r != nil {
			routers = append(routers, mention(r, "%s", model.Shown(name)))
		}
	}
	return listObjects("the node was the last gateway, so these routers have no external traffic: ", routers)
}

func usersOfDeletedNetwork(db state.Snapshot, id string) lint.Findings {
	users := slices.Concat(refs(db.RoutersByInternal(id)), refs(db.RoutersByExternal(id)), refs(db.LoadBalancersByNetwork(id)))
	var names []string
	for _, user := range users {
		names = append(names, user.String())
	}
	if ports := refs(db.PortsByNetwork(id)); len(ports) > 0 {
		names = append(names, spelling.Count(len(ports), "port"))
		users = append(users, ports...)
	}
	if len(users) == 0 {
		return nil
	}
	return lint.Found("these objects still refer to the deleted network: %s", joinFirst(names, lint.MaxShown, ", ")).Concerning(users...)
}

func unroutedLoadBalancers(db state.Snapshot, old *model.Router) lint.Findings {
	var users []lint.Mention
	for _, id := range old.Internal {
		if exists(db.RoutersByInternal(id)) {
			continue
		}
		for b := range db.LoadBalancersByNetwork(id) {
			users = append(users, mention(b, "%s", model.Shown(b.Name)))
		}
	}
	return listObjects("these load balancers do not work until a router has their network again: ", users)
}

// strandedFloatingIPs lists the floating IPs whose address was in the external network that their router has left.
func strandedFloatingIPs(db state.Snapshot, old *model.Router) lint.Findings {
	r := db.Router(old.Name)
	if r == nil || old.External == nil {
		return nil
	}
	var users []lint.Mention
	for f := range db.FloatingIPsByRouter(r.Name) {
		if r.External == nil || db.Network(old.External.NetworkID).InPrefixOrFloatingPool(f.FloatingIP) && !db.Network(r.External.NetworkID).InPrefixOrFloatingPool(f.FloatingIP) {
			users = append(users, mention(f, "%s", model.Shown(f.ID)))
		}
	}
	return listObjects("these floating IPs do not work until the router has their external network again: ", users)
}

// lostMembers lists the load balancers of which a port's former address is a member.
func lostMembers(before, db state.Snapshot, old *model.Port) (out lint.Findings) {
	for _, h := range before.AddressesOf(old) {
		family := model.FamilyOf(h.Addr)
		if before.In(family).HolderOfAddress(h.Network, h.Addr) == nil || db.In(family).HolderOfAddress(h.Network, h.Addr) != nil {
			continue
		}
		var users []lint.Mention
		for name := range db.LoadBalancersByMember(h.Network, h.Addr) {
			users = append(users, mention(db.LoadBalancer(name), "%s", model.Shown(name)))
		}
		out = append(out, listObjects(fmt.Sprintf("no VM has %s now, which is a member of these load balancers: ", h.Addr), users)...)
	}
	return out.Bounded()
}

func refs[T model.Object](objects iter.Seq[T]) (out []model.Ref) {
	for o := range objects {
		out = append(out, model.RefOf(o))
	}
	return out
}
