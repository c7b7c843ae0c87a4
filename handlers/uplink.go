package handlers

import (
	"slices"

	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
)

// PhysicalNetworksOf returns the physical networks that a node names, in its order. Of two whose patch
// ports would have one name, only the first has a port.
func PhysicalNetworksOf(db state.View, hostname string) []string {
	return physicalNetworks.Of(db, hostname)
}

var physicalNetworks = state.NewFact(func(db state.View, hostname string) (names []string) {
	n := db.Node(hostname)
	if n == nil {
		return nil
	}
	for _, p := range n.PhysIntfs {
		taken := slices.ContainsFunc(names, func(name string) bool { return model.PatchPort(name) == model.PatchPort(p.Network) })
		if !taken && (len(names) < MaxUplinks || n.IsDedicatedGateway()) {
			names = append(names, p.Network)
		}
	}
	return names
})

// Uplinks says which physical networks of a node carry a FLAT or VLAN network.
type Uplinks struct {
	// Names has one name, or none if the node lacks the physical network. Only a network of an earlier
	// release has several.
	Names []string
	// Candidates are all that the node could have chosen. More than one make the choice ambiguous.
	Candidates []string
	// SharedWith is an older network with the same VLAN id on one of these uplinks.
	SharedWith string
	// Problem says that the network has no effect on the node because of that one.
	Problem *model.Problem
}

// UplinksOf returns the uplinks of a FLAT or VLAN network on a node.
func UplinksOf(db state.View, hostname, network string) Uplinks {
	return uplinks.Of(db, networkOnNode{network, hostname})
}

type networkOnNode struct{ network, hostname string }

var uplinks = state.NewFact(func(db state.View, k networkOnNode) Uplinks {
	node, n := db.Node(k.hostname), db.Network(k.network)
	if node == nil || n == nil || n.Type.IsTunnel() {
		return Uplinks{}
	}
	u := Uplinks{Names: chosenUplinks(node, n), Candidates: node.UplinksFor(n)}
	if n.VLAN() == 0 {
		return u
	}
	sameWire := func(other *model.Network) bool {
		theirs := chosenUplinks(node, other)
		return slices.ContainsFunc(theirs, func(name string) bool { return slices.Contains(u.Names, name) }) ||
			len(theirs)+len(u.Names) == 0 && other.PhysicalNetwork == n.PhysicalNetwork
	}
	for other := range db.NetworksByVLAN(n.VLAN()) {
		if !sameWire(other) || !model.Older(other, n) {
			continue
		}
		if u.SharedWith = other.ID; n.Strict {
			u.Names, u.Problem = nil, waitfor.Another(model.KindNetwork, n.ID, "segmentId", "another VLAN id for network %s, because the older network %s has %d on the same physical network", n.ID, other.ID, n.VLAN())
		}
		break
	}
	if n.Strict && u.Problem == nil && db.SegmentHeldDown(n, sameWire) {
		u.Names, u.Problem = nil, waitfor.HoldDown(n)
	}
	return u
})

func chosenUplinks(node *model.Node, n *model.Network) []string {
	names := node.UplinksFor(n)
	if n.Strict && len(names) > 1 {
		return names[:1]
	}
	return names
}

// ExternalPatch returns the port of a node's gateway bridge that leads to an external network: that of the
// physical network which the network names, else that of the node's gatewayBridgeName. It is empty if
// the node has none.
func ExternalPatch(db state.View, gateway *model.Node, network string) string {
	n := NetworkOf(db, network)
	switch {
	case n == nil || n.PhysicalNetwork == "" || len(gateway.PhysIntfs) == 0:
		return gateway.ExternalPatchPort()
	case !slices.Contains(PhysicalNetworksOf(db, gateway.Hostname), n.PhysicalNetwork):
		return ""
	}
	return gateway.GatewayPatchPort(n.PhysicalNetwork)
}
