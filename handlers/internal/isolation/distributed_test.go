package isolation

import (
	"kvnet/model"
)

// withDistributedFloatingIPs lets w2 translate those of red/remote and blue/remote, which have equal fixed addresses.
func withDistributedFloatingIPs(c *cluster) {
	db := c.DB.Snapshot()
	edit(c, db.Network("ext-net"), func(n *model.Network) { n.DistributedFloatingIPs = true })
	edit(c, db.Node("w2"), func(n *model.Node) { n.EnableGateway, n.GatewayBridgeName = true, new("external") })
	edit(c, db.NodeStatus("w2"), func(st *model.NodeStatus) { st.FloatingNetworks = []string{"ext-net"} })
}

var distribution = []scenario{
	{name: "distributed floating IPs", only: "IPv4", with: withDistributedFloatingIPs, run: func(x *exchange) {
		node := x.DB.Snapshot().NodeStatus("w2").ExternalMAC
		for address, vm := range map[string]string{"172.16.0.12": "red/remote", "172.16.0.22": "blue/remote"} {
			in, out := x.tcp(external, address).toMAC(node), x.tcp(vm, "192.0.2.9")
			response := x.delivers(x.response(vm, x.delivers(in, vm)), external)
			expect(x, "the source of the response", response.Src, ip(address))
			expect(x, "its source MAC", response.EthSrc, node)

			x.stops("a second copy of a flooded frame", in.asUDP().toMAC(hostMAC(99)), vm)
			x.stops("from outside, as the VM", out.enteringBy(x.interfaces[external]))
			x.stops("to a private address that no port has", out.to(ip("10.0.1.99")), leader) // an appliance may have it
			for _, source := range []string{"10.0.1.11", "10.0.2.1", "10.0.3.31"} {
				x.stops("from an internal address", in.asUDP().from(ip(source)))
				x.stops("the same in a fragment", in.asUDP().from(ip(source)).firstFragment())
			}
			x.stops("for the fixed address", in.to(out.Src))
			x.stops("for the fixed address, as if translated", in.to(out.Src).fromMAC(out.EthDst))
		}
	}},
}
