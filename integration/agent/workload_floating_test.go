package agent

import (
	"kvnet/integration/internal/testbed"
	"kvnet/integration/netns"
	"kvnet/model"
)

// The external network that distributes floating IPs shares the wire with the other, whose addresses so keep their own MACs.
var (
	distributingNetwork = testbed.Network{ID: "distributing", CIDR: "172.17.0.0/24"}
	publicNetwork       = testbed.Network{ID: "public", CIDR: "10.60.0.0/24", Type: model.NetworkVXLAN, Segment: 6, MTU: testbed.TunnelMTU}
	publicFloatingIP    = distributingNetwork.Address(11)
)

// addDistributedFloatingIP adds a VM behind a router of its own, which starts and migrates with the consumer. Its node
// translates its floating IP if that is a gateway.
func (s *workloadSite) addDistributedFloatingIP(d disturbance) {
	s.T.Helper()
	upstream := distributingNetwork.Address(1)
	s.ip(s.upstream, "address add %s/24 dev eth0", upstream)
	external := distributingNetwork.Body()
	external["distributedFloatingIps"] = true
	s.Create(s.Ctx, "network", external)
	s.addDualStackNetwork(publicNetwork)
	router := testbed.RouterBody("public", "fa:16:3e:01:00:06", distributingNetwork.ID, distributingNetwork.Address(10).String(), publicNetwork.ID)
	router["peerRouter"] = testbed.Object{"ip": upstream}
	s.Create(s.Ctx, "router", router)

	s.layout.placeBeside("public", s.consumer.Name)
	vm := s.addVM("public", publicNetwork, 26)
	s.Create(s.Ctx, "floating-ip", testbed.Object{
		"id": vm.Name, "routerName": "public", "networkName": distributingNetwork.ID, "floatingIp": publicFloatingIP, "fixedIp": vm.ip, "vmName": vm.Name,
	})
	s.addedRoutes = append(s.addedRoutes,
		route{name: "distributed floating IP", client: s.upstream, to: publicFloatingIP, servers: []*netns.NS{vm.NS}, onlyIPv4: true},
		route{name: "from a distributed floating IP", client: vm.NS, to: internet, servers: []*netns.NS{s.upstream}, onlyIPv4: true},
	)
	s.Eventually("the combined nodes translate floating IPs", func() error {
		return testbed.CheckFloatingNetwork(s.Ctx, s.Server, distributingNetwork.ID, s.Workers[:d.nodes.Combined]...)
	})
}

// ignoreAnnouncements pins the upstream router's ARP entry for the distributed floating IP, which must be in use.
func (s *workloadSite) ignoreAnnouncements() {
	s.T.Helper()
	s.ip(s.upstream, "neighbour change %s dev eth0 nud permanent", publicFloatingIP)
}

// publicVMMigrates lets only the consumer and the VM with the distributed floating IP migrate.
func publicVMMigrates(l *siteLayout) { l.mobile = [2][]string{{"consumer"}} }
