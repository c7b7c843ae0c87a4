package check

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/uplinks"
	"kvnet/northbound/diagnosis"
)

// This file checks that uplinks and physical switches carry the MTU of provider networks.

const (
	// minRing is the number of nodes that it takes to tell which of them loses packets.
	minRing = 3
	// suspectPeers is the number of nodes to which, and from which, a node is probed again after a loss.
	suspectPeers = 3
)

// usersOf returns an endpoint for each node that needs the MTU of a network: those with a VM, and the gateways to
// which one of its routers can move. spare has the other workers with its uplink.
func (c *checker) usersOf(n *model.Network) (users, spare []endpoint) {
	if n.Type.IsTunnel() || n.IsNodeEgress() { // that one ends at the host
		return nil, nil
	}
	hasVM := map[string]bool{}
	for p := range c.DB.PortsByNetwork(n.ID) {
		hasVM[handlers.PlaceOf(c.DB.View, p).Worker] = true
	}
	internal := len(slices.Collect(c.DB.RoutersByInternal(n.ID))) > 0
	external := len(slices.Collect(c.DB.RoutersByExternal(n.ID))) > 0
	for node := range c.DB.Nodes() {
		hasUplink := len(c.physicalNetworks(node.Hostname, n.ID)) > 0
		switch {
		case hasVM[node.Hostname] && (hasUplink || len(node.PhysIntfs) == 0):
			users = append(users, endpoint{node: node, gateway: node.IsDedicatedGateway()})
		case node.IsGateway() && external && handlers.ExternalPatch(c.DB.View, node, n.ID) != "":
			users = append(users, endpoint{node: node, gateway: true, external: true})
		case node.IsGateway() && internal && (hasUplink || len(node.PhysIntfs) == 0):
			users = append(users, endpoint{node: node, gateway: true})
		case node.RunsVMs() && hasUplink && (len(hasVM) > 0 || !external):
			spare = append(spare, endpoint{node: node})
		}
	}
	return users, spare
}

// phyIntfs returns the entries of an endpoint's node that carry a network.
func (c *checker) phyIntfs(e endpoint, n *model.Network) []model.PhysicalIntf {
	return slices.DeleteFunc(slices.Clone(e.node.PhysIntfs), func(p model.PhysicalIntf) bool {
		if e.external {
			return e.node.GatewayPatchPort(p.Network) != handlers.ExternalPatch(c.DB.View, e.node, n.ID)
		}
		return !slices.Contains(c.physicalNetworks(e.node.Hostname, n.ID), p.Network)
	})
}

// isNarrow reports whether a node's agent knows that an uplink cannot carry a network, and returns the uplink's MTU. That of
// a host's bridge limits only the host itself, but the veth pair to a Linux bridge has at least the MTU of its NICs.
func (c *checker) isNarrow(node *model.Node, uplink model.PhysicalIntf, n *model.Network) (mtu int, narrow bool) {
	host := c.DB.Host(node.Hostname)
	if host == nil {
		return 0, false
	}
	switch veth := uplinks.Veth(uplink.Intf).Inner; {
	case c.DB.Interface(node.Hostname, veth) != nil:
		mtu = host.Agent.MTU(veth)
	case c.DB.Interface(node.Hostname, uplinks.Patch(uplink.Intf).Inner) == nil:
		mtu = host.Agent.MTU(uplink.Intf)
	}
	return mtu, mtu != 0 && mtu < int(n.MTU)
}

// narrowUplinks reports the uplinks whose MTU is below that of their networks. It is a warning for a node that VMs could move to.
func (c *checker) narrowUplinks() {
	for n := range c.wantedNetworks() {
		if n.Type.IsTunnel() || !c.hasNarrowUplink(n) { // usersOf reads all ports of the network
			continue
		}
		users, spare := c.usersOf(n)
		for _, e := range users {
			c.narrowUplinksOf(e, n, problem)
		}
		for _, e := range spare {
			c.narrowUplinksOf(e, n, warning)
		}
	}
}

// hasNarrowUplink reports whether any uplink of a wanted node is too narrow for a network.
func (c *checker) hasNarrowUplink(n *model.Network) bool {
	for node := range c.wantedNodes() {
		for _, uplink := range node.PhysIntfs {
			if _, narrow := c.isNarrow(node, uplink, n); narrow {
				return true
			}
		}
	}
	return false
}

func (c *checker) narrowUplinksOf(e endpoint, n *model.Network, severity string) {
	node := e.node.Hostname
	for _, uplink := range c.phyIntfs(e, n) {
		mtu, narrow := c.isNarrow(e.node, uplink, n)
		if !narrow {
			continue
		}
		c.addFor(severity, "mtu", nodeRef(node), fmt.Sprintf("uplink %s has MTU %d, but its networks need %d", uplink.Intf, mtu, n.MTU),
			fmt.Sprintf("set MTU %d for the uplink and its NICs in the host's network configuration; or lower the networks' mtu", n.MTU)).
			affectsObjects(linkToNetwork(n.ID))
	}
}

// mtuEndpoints returns those between which the MTU of a network is probed: its users, and spare workers up to a total.
func (c *checker) mtuEndpoints(n *model.Network, total int) []endpoint {
	users, spare := c.usersOf(n)
	if len(users) == 0 {
		return nil
	}
	isUnusable := func(e endpoint) bool {
		return !c.controls(e.dpid()) || slices.ContainsFunc(c.phyIntfs(e, n), func(p model.PhysicalIntf) bool {
			_, narrow := c.isNarrow(e.node, p, n) // it has its finding, and would hide the faults of its peers
			return narrow || diagnosis.UplinkDown(c.DB.View, e.node, p)
		})
	}
	ends := slices.DeleteFunc(users, isUnusable)
	for _, e := range spare {
		if len(ends) > 0 && len(ends) < total && !isUnusable(e) {
			ends = append(ends, e)
		}
	}
	return ends
}

// physicalMTU reports where only short probes have arrived. It first probes those nodes from more sides, and with the usual MTUs.
func (c *checker) physicalMTU(ctx context.Context, arrived map[physicalProbe]bool) error {
	suspects := map[*model.Network][]endpoint{}
	for p, ok := range arrived {
		if !ok && arrived[p.withLength(shortest)] {
			suspects[p.network] = append(suspects[p.network], p.from, p.to)
		}
	}
	var probes []physicalProbe
	for n, ends := range suspects {
		for _, p := range ring(n, c.mtuEndpoints(n, maxMesh), suspectPeers) {
			if !slices.Contains(ends, p.from) && !slices.Contains(ends, p.to) {
				continue
			}
			probes = append(probes, p, p.withLength(probeLength(n)))
			for _, mtu := range usualMTUs {
				probes = append(probes, p.withLength(min(mtu, probeLength(n))))
			}
		}
	}
	more, err := c.sendOnUplinks(ctx, probes)
	if err != nil {
		return err
	}
	maps.Copy(arrived, more)
	for n := range c.DB.Networks() {
		if suspects[n] != nil {
			c.narrowSegments(n, arrived)
		}
	}
	return nil
}

// narrowSegments reports where a physical network carries short packets of a network, but not those of its MTU.
func (c *checker) narrowSegments(n *model.Network, arrived map[physicalProbe]bool) {
	full := map[path]bool{}
	fitting := map[path]int{}
	for p, ok := range arrived {
		if p.network != n || !arrived[p.withLength(shortest)] {
			continue
		}
		if p.length == probeLength(n) {
			full[p.path()] = ok
		}
		if ok {
			fitting[p.path()] = max(fitting[p.path()], p.length)
		}
	}
	users, spare := c.usersOf(n)
	for at, paths := range locate(full) {
		nodes := at.nodes(paths)
		severity := warning
		if slices.ContainsFunc(users, func(e endpoint) bool { return slices.Contains(nodes, e.node.Hostname) }) {
			severity = problem
		}
		fits := fitting[slices.MinFunc(paths, func(a, b path) int { return cmp.Compare(fitting[a], fitting[b]) })]
		// Without the paths in the text, networks with the same MTU share the finding.
		c.addLoss("mtu", at, loss{networks: []string{n.ID}},
			fmt.Sprintf("the MTU of the physical network is too small: packets of %d bytes are lost; %d bytes pass", probeLength(n), fits),
			fmt.Sprintf("set MTU %d for %s, and for its NICs and their ports on the physical switches; or lower the networks' mtu",
				n.MTU, c.nameUplinks(slices.Concat(users, spare), nodes, n))).Severity = severity
	}
}

// nameUplinks names the uplinks by which some nodes reach a network. Hand-made ones have no name.
func (c *checker) nameUplinks(ends []endpoint, nodes []string, n *model.Network) string {
	var names []string
	for _, e := range ends {
		if !slices.Contains(nodes, e.node.Hostname) {
			continue
		}
		for _, p := range c.phyIntfs(e, n) {
			names = append(names, p.Intf+" on "+e.node.Hostname)
		}
	}
	if len(names) == 0 {
		return "the uplink"
	}
	return "uplink " + some(sortedSet(names))
}
