package order

import (
	"net/netip"

	"kvnet/model"
)

// distributeFloatingIP writes all that the combined node needs to translate a floating IP, which single steps seldom bring
// together. Later steps take it apart.
func (w *world) distributeFloatingIP() {
	node := nodes[2].node()
	node.EnableGateway, node.GatewayBridgeName, node.DataIP = true, new("ext"), netip.MustParseAddr("192.0.2.20")
	w.write(node)
	upstream := netip.MustParseAddr("172.16.0.1")
	w.write(&model.Network{ID: "n3", Name: "net", Type: model.NetworkFLAT, CIDR: "172.16.0.0/24", GatewayIP: upstream, DistributedFloatingIPs: true})
	w.write(&model.Network{ID: "n0", Name: "net", Type: model.NetworkVXLAN, SegmentID: "99", CIDR: "10.10.0.0/24", GatewayIP: netip.MustParseAddr("10.10.0.1")})
	w.write(&model.Router{
		Name: "r0", MAC: model.MAC{0xfa, 0, 0, 0, 0, 1}, Internal: []string{"n0"},
		External: &model.External{IPText: "172.16.0.100", NetworkID: "n3"}, Peer: &model.PeerRouter{IP: upstream, MAC: model.MAC{0x52, 0, 0, 0, 0, 1}},
	})
	p := &model.Port{VMName: "vm", NetworkID: "n0", MAC: w.portMAC(), IP: w.addr4(0), DeviceID: node.IntegrationBridge}
	w.write(p)
	w.write(&model.FloatingIP{ID: "f0", RouterName: "r0", NetworkName: "n3", FloatingIP: netip.MustParseAddr("172.16.0.150"), FixedIP: p.IP, VMName: &p.VMName})
	w.db.NextHopObserved(model.NextHop{NetworkID: "n3", IP: upstream, Reachable: []string{node.Hostname}})
}
