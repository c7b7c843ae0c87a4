package lab

import (
	"context"
	"slices"
)

// SegmentTunnels is the segment that carries the tunnels between bare hosts.
const SegmentTunnels = netData

// AddGateway adds one more bare host, for a gateway, and returns the body that creates its node.
func (b *Bare) AddGateway(ctx context.Context, name string) (NodeBody, error) {
	i := len(b.Gateways)
	if err := b.addBare(ctx, name, 3+i, netLAN, netWAN); err != nil {
		return NodeBody{}, err
	}
	b.Gateways = append(b.Gateways, name)
	return NodeBody{Nodes: b.NodeBody().Nodes[i : i+1]}, nil
}

// SetGatewayRole decides whether a worker is a combined node, and returns the body that updates its node.
// The worker is wired to the external network the first time, and stays so.
func (b *Bare) SetGatewayRole(ctx context.Context, worker string, on bool) (NodeBody, error) {
	n := b.Node(worker)
	if _, wired := b.combined[worker]; !wired {
		if err := b.attach(ctx, n.NS, worker, IntfExternal, netWAN); err != nil {
			return NodeBody{}, err
		}
		n.cables = append(n.cables, cable{b.fabric, worker + "-" + netWAN})
	}
	b.combined[worker] = on
	return NodeBody{Nodes: slices.DeleteFunc(b.NodeBody().Nodes, func(o nodeJSON) bool { return o.Hostname != worker })}, nil
}

func (n *nodeJSON) addExternalUplink() {
	n.GatewayBridgeName = "external"
	n.PhysIntfs = append(n.PhysIntfs, physIntfJSON{"external", IntfExternal, BridgeDPID(n.Hostname, BrExternal).String()})
}

// GatewayNodes returns the nodes that may run routers: dedicated gateways, then combined nodes.
func (b *Bare) GatewayNodes() []string {
	combined := slices.DeleteFunc(slices.Clone(b.Workers), func(w string) bool { return !b.combined[w] })
	return slices.Concat(b.Gateways, combined)
}

// GatewayBridge returns the bridge on which a node runs routers.
func (b *Bare) GatewayBridge(node string) string {
	if b.combined[node] {
		return BrGw
	}
	return BrInt
}

// GatewayNodes returns the nodes that may run routers: dedicated gateways, then combined nodes.
func (f *Flat) GatewayNodes() []string {
	if f.bare != nil {
		return f.bare.GatewayNodes()
	}
	return f.Gateways
}

// GatewayBridge returns the bridge on which a node runs routers.
func (f *Flat) GatewayBridge(node string) string {
	if f.bare != nil {
		return f.bare.GatewayBridge(node)
	}
	return BrInt
}
