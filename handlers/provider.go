package handlers

import (
	"slices"
	"strings"

	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// portsTo are the ports of the gateway that lead to a provider network. There are none if the node names
// no uplink that may: others make its bridges, and NORMAL has to find the network.
func (g Gateway) portsTo(db state.View, network string) (ports []flow.Port, missing *model.Problem) {
	u, n := UplinksOf(db, g.Hostname, network), NetworkOf(db, network)
	named := PhysicalNetworksOf(db, g.Hostname)
	switch {
	case u.Problem != nil || n == nil || len(named) == 0:
		return nil, u.Problem
	case len(u.Names) == 0:
		return nil, waitfor.Field(model.KindNode, g.Hostname, "phyIntfs", "physical network %s in phyIntfs of node %s", n.PhysicalNetwork, g.Hostname)
	case !g.Combined && !InterfacesKnown(db, g.Hostname) && externalByDefault.Of(db, networkOnNode{network, g.Hostname}):
		return nil, nil
	}
	for _, name := range u.Names {
		if slices.Contains(named, name) { // else the patch port of that name leads to another physical network
			ports = append(ports, flow.NamedPort(model.GatewayPatchPort(g.Combined, name)))
		}
	}
	if len(ports) == 0 {
		return nil, waitfor.Another(model.KindNode, g.Hostname, "phyIntfs",
			"a patch port of its own for physical network %s on node %s", u.Names[0], g.Hostname)
	}
	return ports, nil
}

// externalByDefault reports whether a gateway names only its external uplink, and a network doesn't ask
// for that one. The network may then be behind a port that the node doesn't name, unless br-int has none.
var externalByDefault = state.NewFact(func(db state.View, k networkOnNode) bool {
	if st := db.NodeStatus(k.hostname); st != nil && st.OnlyExternalUplink {
		return false
	}
	node, n, named := db.Node(k.hostname), NetworkOf(db, k.network), PhysicalNetworksOf(db, k.hostname)
	return node != nil && n != nil && len(named) == 1 && model.PatchPort(named[0]) == node.ExternalPatchPort() &&
		!slices.Contains([]string{n.PhysicalNetwork, n.ID, n.Name}, named[0])
})

// IngressMatches match what comes to the gateway from a provider network with a tag: one match for each of its
// uplinks, or one for any port if they aren't known.
func (g Gateway) IngressMatches(db state.View, network string, tag uint16) (matches []flow.Match, missing *model.Problem) {
	ports, missing := g.portsTo(db, network)
	if missing != nil {
		return nil, missing
	}
	if len(ports) == 0 {
		ports = []flow.Port{{}}
	}
	for _, port := range ports {
		matches = append(matches, rule.Draft{}.InPort(port).Tagged(tag).Match())
	}
	return matches, nil
}

// PortsTo are the ports of a router's gateway that lead to a provider network. If the node names
// none, they are the patch ports that its switch tells of. Rules don't get their ports here: they
// must not depend on whether their switch is connected.
func (s Site) PortsTo(db state.View, n *model.Network) []flow.Port {
	if ports, missing := s.portsTo(db, n.ID); len(ports) != 0 || missing != nil {
		return ports
	}
	return s.inside(patchPorts.Of(db, s.Integration))
}

// inside are the ports of these names that don't lead to the outside or into tunnels.
func (s Site) inside(names []string) (ports []flow.Port) {
	for _, name := range names {
		port := flow.NamedPort(name)
		if name != s.Patch && name != flow.PortIntToTun && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return ports
}

// patchPorts are the names of a switch's ports towards physical networks.
var patchPorts = state.NewFact(func(db state.View, sw model.DPID) (names []string) {
	for p := range db.SwitchPorts(sw) {
		if strings.HasPrefix(p.Name, model.PatchPortPrefix) {
			names = append(names, p.Name)
		}
	}
	return names
})
