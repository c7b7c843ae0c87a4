package handlertest

import (
	"net/netip"

	"kvnet/model"
)

// Distribute has ext-net of NewCloud distribute its floating IPs.
func (l *Lab) Distribute() {
	n := *l.DB.Snapshot().Network("ext-net")
	n.DistributedFloatingIPs = true
	l.Put(&n)
}

// AddCombined writes a worker that is a gateway too, and is fit for the floating IPs of ext-net. Its external MAC ends in n.
func (l *Lab) AddCombined(hostname string, n byte) *model.Node {
	node := Node(model.NodeWorker, hostname, n)
	node.EnableGateway, node.GatewayBridgeName = true, new("external")
	l.Put(node)
	l.Put(&model.NodeStatus{
		Hostname: hostname, Life: node.Created, State: model.NodeComplete,
		ExternalMAC: model.MAC{0xfe, 0, 0, 0, 1, n}, FloatingNetworks: []string{"ext-net"},
	})
	return node
}

// AddFloatingIP writes a port of a VM, and a floating IP of r1 for it. id names both the VM and the floating IP.
func (l *Lab) AddFloatingIP(id, address string, p *model.Port) *model.FloatingIP {
	p.VMName = id
	f := &model.FloatingIP{ID: id, RouterName: "r1", NetworkName: "ext-net", FloatingIP: netip.MustParseAddr(address), VMName: &id, FixedIP: p.IP}
	l.Put(p, f)
	return f
}
