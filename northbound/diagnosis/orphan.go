package diagnosis

import (
	"fmt"
	"slices"

	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// orphaned warns of the objects that depend on what a write has removed. Their rules wait for it.
func orphaned(w Write) lint.Findings {
	db := w.After
	switch old := w.Old.(type) {
	case *model.Router:
		dependents := relation.Dependents(db, old)
		return append(unroutedLoadBalancers(db, dependents), strandedFloatingIPs(db, old, dependents)...)
	case *model.Port:
		return lostMembers(w.Before, db, old)
	}
	if w.New != nil || w.Old == nil {
		return nil
	}
	switch users := relation.Users(w.Before, w.Old); w.Old.Kind() {
	case model.KindNetwork:
		return usersOfDeletedNetwork(users)
	case model.KindSecurityGroup:
		return countPorts("the security group is still used by %s: traffic that only its rules allowed is now dropped", users)
	case model.KindNode:
		return append(countPorts("the node still has %s: its VMs have no traffic until the node is recreated", users), routersOfLastGateway(db, users)...)
	}
	return nil
}

// countPorts returns a warning with the number of ports among some users, if there is one.
func countPorts(format string, users []model.Object) lint.Findings {
	ports := refs(relation.OfKind(model.KindPort, users))
	if len(ports) == 0 {
		return nil
	}
	return lint.Found(format, spelling.Count(len(ports), "port")).Concerning(ports...)
}

// routersOfLastGateway lists the routers of a deleted node, if no gateway is left to take them.
func routersOfLastGateway(db state.Snapshot, users []model.Object) lint.Findings {
	if exists(db.Gateways()) {
		return nil
	}
	return listObjects("the node was the last gateway, so these routers have no external traffic: ", byKey(relation.OfKind(model.KindRouter, users)))
}

func usersOfDeletedNetwork(users []model.Object) lint.Findings {
	if len(users) == 0 {
		return nil
	}
	var names []string
	for _, user := range refs(users) {
		if user.Kind != model.KindPort {
			names = append(names, user.String())
		}
	}
	if ports := len(users) - len(names); ports > 0 {
		names = append(names, spelling.Count(ports, "port"))
	}
	return lint.Found("these objects still refer to the deleted network: %s", joinFirst(names, lint.MaxShown, ", ")).Concerning(refs(users)...)
}

func unroutedLoadBalancers(db state.Snapshot, dependents []model.Object) lint.Findings {
	unrouted := slices.DeleteFunc(relation.OfKind(model.KindLoadBalancer, dependents), func(lb model.Object) bool {
		return exists(db.RoutersByInternal(relation.ParentOf(lb).Key))
	})
	return listObjects("these load balancers do not work until a router has their network again: ", byKey(unrouted))
}

// strandedFloatingIPs lists the floating IPs whose address was in the external network that their router has left.
func strandedFloatingIPs(db state.Snapshot, old *model.Router, dependents []model.Object) lint.Findings {
	r := db.Router(old.Name)
	if r == nil || old.External == nil {
		return nil
	}
	var stranded []model.Object
	for _, o := range dependents {
		f, ok := o.(*model.FloatingIP)
		if ok && f.RouterName == r.Name && (r.External == nil ||
			db.Network(old.External.NetworkID).InPrefixOrFloatingPool(f.FloatingIP) && !db.Network(r.External.NetworkID).InPrefixOrFloatingPool(f.FloatingIP)) {
			stranded = append(stranded, f)
		}
	}
	return listObjects("these floating IPs do not work until the router has their external network again: ", byKey(stranded))
}

// lostMembers lists the load balancers of which a port's former address is a member.
func lostMembers(before, db state.Snapshot, old *model.Port) (out lint.Findings) {
	for _, e := range relation.EndpointsOf(before, old) {
		ip := e.Prefix.Addr()
		family := model.FamilyOf(ip)
		if !e.Prefix.IsSingleIP() || before.In(family).HolderOfAddress(e.Network, ip) == nil || db.In(family).HolderOfAddress(e.Network, ip) != nil {
			continue
		}
		users := relation.OfKind(model.KindLoadBalancer, relation.UsersOfEndpoint(db, e))
		out = append(out, listObjects(fmt.Sprintf("no VM has %s now, which is a member of these load balancers: ", ip), byKey(users))...)
	}
	return out.Bounded()
}

// byKey mentions each object by its key.
func byKey(objects []model.Object) (out []lint.Mention) {
	for _, o := range objects {
		out = append(out, mention(o, "%s", model.Shown(o.Key())))
	}
	return out
}

func refs(objects []model.Object) (out []model.Ref) {
	for _, o := range objects {
		out = append(out, model.RefOf(o))
	}
	return out
}
