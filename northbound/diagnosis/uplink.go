package diagnosis

import (
	"fmt"
	"iter"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// networkWithoutUplink says that no node has the uplink of a FLAT or VLAN network.
func networkWithoutUplink(db state.Snapshot, n *model.Network) (out lint.Findings) {
	if n.Type.IsTunnel() {
		return nil
	}
	named := false
	for node := range db.Nodes() {
		named = named || len(node.UplinksFor(n)) > 0
	}
	if n.IsNodeEgress() && !named {
		out.Add("{physicalNetwork}: no node has %s, so VMs reach nothing outside: "+
			"in Kubernetes, check the chart's nodeEgress and nodeEgressSelector", model.NodeEgress)
	} else if n.PhysicalNetwork != "" && !named {
		out.Add("{physicalNetwork}: no node has %s in its {phyIntfs}, so the network has no uplink", model.Shown(n.PhysicalNetwork))
	}
	return out
}

// onCarriers makes a check of a function that examines a FLAT or VLAN network on some nodes.
func onCarriers(run func(state.Snapshot, *model.Network, []*model.Node) lint.Findings) lint.Func {
	return lint.For(func(db state.Snapshot, n *model.Network) lint.Findings {
		if n.Type.IsTunnel() {
			return nil
		}
		return run(db, n, carriers(db, n))
	})
}

// carriers returns the nodes that carry a FLAT or VLAN network.
func carriers(db state.Snapshot, n *model.Network) []*model.Node {
	return slices.DeleteFunc(slices.Collect(db.Nodes()), func(node *model.Node) bool { return !carries(db, node, n) })
}

// carries reports whether a node may forward frames of a FLAT or VLAN network by its uplinks. An external
// network without ports is on no worker, and a gateway has another rule for choosing its uplink.
func carries(db state.Snapshot, node *model.Node, n *model.Network) bool {
	return node.IsGateway() && exists(db.RoutersByInternal(n.ID)) ||
		node.RunsVMs() && (!exists(db.RoutersByExternal(n.ID)) || exists(db.PortsByNetwork(n.ID)))
}

func exists[T any](all iter.Seq[T]) bool {
	for range all {
		return true
	}
	return false
}

// ambiguousUplink returns at most one warning, about the first node that it applies to.
func ambiguousUplink(db state.Snapshot, n *model.Network, nodes []*model.Node) (out lint.Findings) {
	var ambiguous []string
	var choice handlers.Uplinks
	for _, node := range nodes {
		if u := handlers.UplinksOf(db.View, node.Hostname, n.ID); len(u.Candidates) > 1 && u.Problem == nil {
			if len(ambiguous) == 0 {
				choice = u
			}
			ambiguous = append(ambiguous, node.Hostname)
		}
	}
	if len(ambiguous) > 0 {
		out.Add("{physicalNetwork} is not set, and several uplinks fit on %s: of %s, %s uses %s for the network; set {physicalNetwork} to choose",
			someNodes(ambiguous), list(choice.Candidates), model.Shown(ambiguous[0]), list(choice.Names))
	}
	return out
}

// vlanConflict says which older network has the VLAN id of a network on some nodes, or by its
// physicalNetwork if there are none.
func vlanConflict(db state.Snapshot, n *model.Network, nodes []*model.Node) lint.Findings {
	if len(nodes) == 0 {
		for other := range db.NetworksByVLAN(n.VLAN()) {
			if n.VLAN() != 0 && other.ID != n.ID && other.PhysicalNetwork == n.PhysicalNetwork && model.Older(other, n) {
				return sharedVLAN(n, other, "")
			}
		}
	}
	var older string
	var shared []string
	for _, node := range nodes {
		if u := handlers.UplinksOf(db.View, node.Hostname, n.ID); u.SharedWith != "" && (older == "" || older == u.SharedWith) {
			older, shared = u.SharedWith, append(shared, node.Hostname)
		}
	}
	if len(shared) == 0 {
		return nil
	}
	return sharedVLAN(n, db.Network(older), " of "+someNodes(shared))
}

func sharedVLAN(n, older *model.Network, where string) lint.Findings {
	result := "the two are one broadcast domain there"
	if n.Strict {
		result = "this network has no effect there"
	}
	return lint.Found("{segmentId} %d is the VLAN id of the older %s on the same physical network%s: %s; change {segmentId} or {physicalNetwork}",
		n.VLAN(), lint.Name(n, older), where, result)
}

func someNodes(hostnames []string) string {
	if len(hostnames) == 1 {
		return "node " + model.Shown(hostnames[0])
	}
	return fmt.Sprintf("node %s and %d more", model.Shown(hostnames[0]), len(hostnames)-1)
}

// list joins the first few names.
func list(names []string) string {
	var shown []string
	for _, name := range names {
		shown = append(shown, model.Shown(name))
	}
	return joinFirst(shown, 4, " and ")
}

// unusedUplinks says which of a worker's physical networks are beyond the limit.
func unusedUplinks(db state.Snapshot, node *model.Node) lint.Findings {
	used := handlers.PhysicalNetworksOf(db.View, node.Hostname)
	if !node.RunsVMs() || len(used) < handlers.MaxUplinks {
		return nil
	}
	var unused []string
	for _, p := range node.PhysIntfs {
		if !slices.Contains(used, p.Network) && !slices.Contains(unused, p.Network) {
			unused = append(unused, p.Network)
		}
	}
	if len(unused) == 0 {
		return nil
	}
	return lint.Found("{phyIntfs} of node %s: a worker uses only its first %d physical networks, so nothing is forwarded on %s",
		model.Shown(node.Hostname), handlers.MaxUplinks, list(unused))
}

// networksOnNode returns the warnings that a node's uplinks cause for networks.
func networksOnNode(db state.Snapshot, node *model.Node) (out lint.Findings) {
	for n := range db.Networks() {
		if n.Type.IsTunnel() || !carries(db, node, n) {
			continue
		}
		only := []*model.Node{node}
		for _, w := range append(vlanConflict(db, n, only), ambiguousUplink(db, n, only)...) {
			out.Add("%s: %s", lint.Name(node, n), w)
		}
	}
	return out
}

// lacksUplink reports whether a node names uplinks, but not the one that a network asks for.
func lacksUplink(node *model.Node, n *model.Network) bool {
	return n != nil && !n.Type.IsTunnel() && n.PhysicalNetwork != "" && len(node.PhysIntfs) > 0 && len(node.UplinksFor(n)) == 0
}

// hasNoUplink reports whether a worker is known to have no uplink at all. An interface that names no VM may be a hand-made one.
func hasNoUplink(db state.View, node *model.Node) bool {
	return node.RunsVMs() && len(node.PhysIntfs) == 0 && onlyVMInterfaces.Of(db, node.Hostname)
}

// onlyVMInterfaces spares a node's VMs the other changes of its status.
var onlyVMInterfaces = state.NewFact(func(db state.View, hostname string) bool {
	st := db.NodeStatus(hostname)
	return isRead(st) && !slices.ContainsFunc(st.Unbound, func(i model.UnboundInterface) bool {
		return i.Bridge == model.BridgeIntegration && i.Anonymous()
	})
})

// isRead reports whether a status, which may be nil, comes from the node's OVSDB.
func isRead(st *model.NodeStatus) bool { return st != nil && st.InterfacesKnown && !st.Unconfirmed }

// workingUplinks returns the physical networks that carry a network on a node, without those that are known to be down.
func workingUplinks(db state.View, node *model.Node, n *model.Network) (names []string) {
	named := node.UplinksFor(n)
	for _, p := range node.PhysIntfs {
		if i := db.Interface(node.Hostname, p.Intf); slices.Contains(named, p.Network) && (i == nil || i.Up) {
			names = append(names, p.Network)
		}
	}
	return names
}

// LostUplink says why a VM would lose a network by moving from one node to another, or returns "". Each argument may be nil.
func LostUplink(db state.View, n *model.Network, from, to *model.Node) string {
	if n == nil || n.Type.IsTunnel() || from == nil || to == nil || !isRead(db.NodeStatus(to.Hostname)) {
		return ""
	}
	used := workingUplinks(db, from, n)
	switch named := to.UplinksFor(n); {
	case len(used) == 0, len(workingUplinks(db, to, n)) > 0:
		return ""
	case len(named) > 0:
		return fmt.Sprintf("the uplink %s of network %s is down on node %s", list(named), model.Shown(n.ID), model.Shown(to.Hostname))
	case len(to.PhysIntfs) > 0, hasNoUplink(db, to):
		return fmt.Sprintf("node %s does not have the uplink %s of network %s", model.Shown(to.Hostname), list(used), model.Shown(n.ID))
	}
	return ""
}

// gatewayUplinkWarnings names the networks that a router's gateway has no uplink to. Before a gateway is
// elected, it names those that no gateway has one to.
func gatewayUplinkWarnings(db state.Snapshot, r *model.Router) (out lint.Findings) {
	var gateways []*model.Node
	who := "no gateway has"
	if node := db.Node(handlers.SiteOf(db.View, r.Name).Hostname); node != nil {
		gateways, who = []*model.Node{node}, fmt.Sprintf("gateway %s does not have", model.Shown(node.Hostname))
	} else {
		gateways = slices.Collect(db.Gateways())
	}
	check := func(field, id string) {
		n := db.Network(id)
		if len(gateways) > 0 && !slices.ContainsFunc(gateways, func(g *model.Node) bool { return !lacksUplink(g, n) }) {
			out.Add("{%s}: the router does not reach network %s, because %s its {physicalNetwork} %s in {phyIntfs}",
				field, model.Shown(id), who, model.Shown(n.PhysicalNetwork))
		}
	}
	for _, id := range r.Internal {
		check("internal", id)
	}
	if r.External != nil {
		check("external", r.External.NetworkID)
	}
	return out.CausedBy(gatewayOf(db, r), "phyIntfs")
}
