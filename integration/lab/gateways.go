package lab

import "context"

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
