package bridges

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// Settings are those of the cluster.
type Settings struct {
	// Controllers are the addresses of all servers, as tcp:192.0.2.1:6653.
	Controllers []string
	// DatapathType is the type of new bridges: "system" for the kernel's, "netdev" for that in
	// userspace, "" for any that the host has.
	DatapathType string
	TunnelPorts  UDPPorts
	// BFDPeers are the tunnel addresses of the nodes that this one runs BFD with.
	BFDPeers []netip.Addr
}

// Problem describes a part of the configuration that can't be applied. The rest still
// is.
type Problem string

// OfNode returns the bridges that a node must have: br-int and br-tun, one for each
// physical network, br-gw on a combined node and, on a worker, one for each tunnel network
// with a dedicated bridge. Their order doesn't depend on that of the networks.
//
// OfNode returns an error if the node names no usable br-int or br-tun. The caller must
// then leave the host as it is. Call OfNode only for nodes that are Managed.
func OfNode(n *model.Node, networks []*model.Network, s Settings) ([]Bridge, []Problem, error) {
	if n.IntegrationDPID() == 0 {
		return nil, nil, fmt.Errorf("integrationBridge %q of node %s is not the id of an OpenFlow switch", n.IntegrationBridge, n.Hostname)
	}
	if n.TunnelDPID() == 0 {
		return nil, nil, fmt.Errorf("tunnelBridge %q of node %s is not the id of an OpenFlow switch", n.TunnelBridge, n.Hostname)
	}
	b := &builder{node: n, settings: s, claimed: map[string]string{}}
	b.integration = b.add(model.BridgeIntegration, n.IntegrationDPID(), "integrationBridge", true)
	b.tunnel = b.add(model.BridgeTunnel, n.TunnelDPID(), "tunnelBridge", true)
	if b.tunnel == nil {
		return nil, nil, fmt.Errorf("integrationBridge and tunnelBridge of node %s are both %s", n.Hostname, n.IntegrationBridge)
	}
	b.integration.Metered, b.integration.NodeType = true, n.Type
	b.tunnel.DataIP = n.DataIP
	tunnels := tunnelNetworks(networks)
	b.tunnelPorts(tunnels)
	b.bfdPorts()
	if n.HasRole() {
		patch(b.integration, flow.PortIntToTun, b.tunnel, flow.PortTunToInt)
		b.claim(model.BridgeTunnel, flow.PortIntToTun, flow.PortTunToInt)
	}
	for _, p := range n.PhysIntfs {
		b.physical(p)
	}
	if n.IsCombined() {
		b.gateway()
	}
	if g := n.GatewayBridgeName; n.IsGateway() && g != nil && *g != "" &&
		!slices.ContainsFunc(n.PhysIntfs, func(p model.PhysicalIntf) bool { return p.Network == *g }) {
		b.problem("gatewayBridgeName %s is not a network of phyIntfs: the gateway has no external uplink", *g)
	}
	if n.RunsVMs() {
		for _, network := range tunnels {
			b.tenant(network)
		}
	}
	out := make([]Bridge, len(b.bridges))
	for i, bridge := range b.bridges {
		out[i] = *bridge
	}
	return out, b.problems, nil
}

// Managed reports whether kvnet makes the bridges of a node. Those of a node that is
// being drained stay as they are, as long as VMs leave it.
func Managed(n *model.Node) bool { return n.Type != model.NodeOther }

// tunnelNetworks are the networks that travel in tunnels, the oldest first: who comes
// later doesn't take a segment away.
func tunnelNetworks(networks []*model.Network) []*model.Network {
	var out []*model.Network
	for _, n := range networks {
		if n.Type.IsTunnel() {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b *model.Network) int {
		return cmp.Or(cmp.Compare(a.Created, b.Created), strings.Compare(a.ID, b.ID))
	})
	return out
}

type builder struct {
	node                *model.Node
	settings            Settings
	integration, tunnel *Bridge
	bridges             []*Bridge
	uplinks             []uplink
	problems            []Problem
	// claimed says by whom names and datapath ids are used.
	claimed map[string]string
}

func (b *builder) problem(format string, args ...any) {
	b.problems = append(b.problems, Problem(fmt.Sprintf(format, args...)))
}

// claim reports whether the names are free, and takes them then.
func (b *builder) claim(who string, names ...string) bool {
	for _, n := range names {
		if other, taken := b.claimed[n]; taken {
			b.problem("%s can't be connected: %s uses %s already", who, other, n)
			return false
		}
	}
	for _, n := range names {
		b.claimed[n] = who
	}
	return true
}

// add adds a bridge, or returns nil if its name or datapath id is in use.
func (b *builder) add(name string, d model.DPID, who string, controlled bool) *Bridge {
	names := []string{name}
	if d != 0 {
		names = append(names, d.String())
	}
	if !b.claim(who, names...) {
		return nil
	}
	bridge := &Bridge{Name: name, DPID: d, DatapathType: b.settings.DatapathType}
	if controlled {
		bridge.Controllers = slices.Sorted(slices.Values(b.settings.Controllers))
	}
	b.bridges = append(b.bridges, bridge)
	return bridge
}

// tunnelPorts gives br-tun a port for each type of tunnel that a network uses. Another one could take its UDP
// port from the pod network.
func (b *builder) tunnelPorts(networks []*model.Network) {
	if !b.node.DataIP.IsValid() {
		if len(networks) > 0 {
			b.problem("the node has no dataIp: tunnel networks don't reach other nodes")
		}
		return
	}
	for _, t := range TunnelTypes {
		name := strings.ToLower(string(t))
		b.claim(model.BridgeTunnel, name)
		if !t.RunsOver(model.FamilyOf(b.node.DataIP)) || !slices.ContainsFunc(networks, func(n *model.Network) bool { return n.Type == t }) {
			continue
		}
		port := Port{Name: name, Type: name}
		if number := b.settings.TunnelPorts.Of(name); number != (UDPPorts{}).Of(name) {
			port.UDPPort = number
		}
		b.tunnel.Ports = append(b.tunnel.Ports, port)
	}
}

// bfdPorts gives br-tun a copy of its first tunnel port for each BFD peer.
func (b *builder) bfdPorts() {
	if len(b.tunnel.Ports) == 0 {
		return
	}
	for _, peer := range b.settings.BFDPeers {
		port := b.tunnel.Ports[0]
		port.Name, port.BFDPeer = BFDPort(peer), peer
		if peer != b.node.DataIP && b.claimed[port.Name] == "" {
			b.claim(model.BridgeTunnel, port.Name)
			b.tunnel.Ports = append(b.tunnel.Ports, port)
		}
	}
}

// gateway adds br-gw, and connects it to br-tun and the physical bridges. It claims its names after
// those, so that enabling the gateway takes no uplink away from the node's VMs.
func (b *builder) gateway() {
	n := b.node
	bridge := b.add(model.BridgeGateway, n.GatewayDPID(), "the gateway", true)
	if bridge == nil {
		return
	}
	bridge.Metered = true
	connect := func(who, inner string, to *Bridge, outer string) {
		if b.claim(who, inner, outer) {
			patch(bridge, inner, to, outer)
		}
	}
	connect("the gateway", n.GatewayTunnelPort(), b.tunnel, n.GatewayTunnelPortPeer())
	for _, u := range b.uplinks {
		connect("the gateway's physical network "+u.network, n.GatewayPatchPort(u.network), u.bridge, n.GatewayPatchPortPeer(u.network))
	}
}

// tenant adds the bridge of a tunnel network, if it has one.
func (b *builder) tenant(n *model.Network) {
	segment, ok := n.Segment()
	name := model.TenantBridge(segment)
	if !n.HasDedicatedBridge() {
		if ok && b.claimed[name] == "" {
			b.claimed[name] = "network " + n.ID // a younger network must not take the segment
		}
		return
	}
	if !ok {
		b.problem("network %s has no segmentId", n.ID)
		return
	}
	if other, taken := b.claimed[name]; taken {
		b.problem("network %s has segmentId %d, which %s has already", n.ID, segment, other)
		return
	}
	if bridge := b.add(name, model.TenantDPID(b.node.Hostname, segment), "network "+n.ID, true); bridge != nil {
		bridge.Metered = true
		patch(bridge, model.TenantPatchPort(segment), b.tunnel, model.TunnelPatchPort(segment))
	}
}
