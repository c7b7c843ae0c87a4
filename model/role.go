package model

// BridgeGateway is the bridge on which a combined node runs routers. It has the rules of a dedicated
// gateway's br-int.
const BridgeGateway = "br-gw"

// GatewayPatchPrefix begins the names of BridgeGateway's patch ports.
const GatewayPatchPrefix = "gw-to-"

// RunsVMs reports whether the node is a worker.
func (n *Node) RunsVMs() bool { return n.Type == NodeWorker }

// IsGateway reports whether routers may run on the node.
func (n *Node) IsGateway() bool { return n.IsDedicatedGateway() || n.IsCombined() }

// IsDedicatedGateway reports whether the node runs routers and no VMs.
func (n *Node) IsDedicatedGateway() bool { return n.Type == NodeGateway }

// IsCombined reports whether the node is both a worker and a gateway.
func (n *Node) IsCombined() bool { return n.RunsVMs() && n.EnableGateway }

// HasRole reports whether the node is a worker, a gateway or both. Only those have base rules.
func (n *Node) HasRole() bool { return n.RunsVMs() || n.IsGateway() }

// GatewayBridge returns the name of the bridge that runs the node's routers.
func (n *Node) GatewayBridge() string {
	if n.IsCombined() {
		return BridgeGateway
	}
	return BridgeIntegration
}

// GatewayDevice returns the id of GatewayBridge.
func (n *Node) GatewayDevice() DeviceID {
	if n.IsCombined() {
		return BridgeDeviceID(BridgeGateway + "-" + n.Hostname)
	}
	return n.IntegrationBridge
}

// GatewayDPID returns the datapath id of GatewayBridge, or 0 if that names no switch.
func (n *Node) GatewayDPID() DPID { d, _ := n.GatewayDevice().DPID(); return d }

// GatewayPatchPort returns the name of GatewayBridge's patch port towards a physical network.
func (n *Node) GatewayPatchPort(physNetwork string) string {
	return GatewayPatchPort(n.IsCombined(), physNetwork)
}

// GatewayPatchPort is Node.GatewayPatchPort of a combined node or a dedicated gateway.
func GatewayPatchPort(combined bool, physNetwork string) string {
	if combined {
		return cutPort(GatewayPatchPrefix + physNetwork)
	}
	return PatchPort(physNetwork)
}

// GatewayPatchPortPeer returns the name of the other end of GatewayPatchPort, on the physical bridge.
func (n *Node) GatewayPatchPortPeer(physNetwork string) string {
	return gatewayPatchPortPeer(n.IsCombined(), physNetwork)
}

func gatewayPatchPortPeer(combined bool, physNetwork string) string {
	if combined {
		// With the network's name first, a long one would be cut to the name of br-int's peer.
		return cutPort("to-gw-" + physNetwork)
	}
	return PatchPortPeer(physNetwork)
}

// tunnelSide stands for br-tun in the names of patch ports.
const tunnelSide = "tun"

// GatewayTunnelPatch returns Node.GatewayTunnelPort and its peer of a combined node or a dedicated gateway.
func GatewayTunnelPatch(combined bool) (port, peer string) {
	return GatewayPatchPort(combined, tunnelSide), gatewayPatchPortPeer(combined, tunnelSide)
}

// GatewayTunnelPort returns the name of GatewayBridge's patch port towards br-tun.
func (n *Node) GatewayTunnelPort() string { return n.GatewayPatchPort(tunnelSide) }

// GatewayTunnelPortPeer returns the name of the other end of GatewayTunnelPort, on br-tun.
func (n *Node) GatewayTunnelPortPeer() string { return n.GatewayPatchPortPeer(tunnelSide) }

// IsExternalUplink reports whether the node is a gateway that reaches the external network through the
// physical network.
func (n *Node) IsExternalUplink(physNetwork string) bool {
	return n.IsGateway() && n.GatewayPatchPort(physNetwork) == n.ExternalPatchPort()
}
