package agent

import (
	"fmt"
	"net/netip"

	"kvnet/integration/internal/routing"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

const appVNI = 10100

var (
	leafHostIP = appNetwork.Address(230)
	vrfHostIP  = netip.MustParseAddr("10.77.0.5")
)

// addFabric stretches the network app to a host at a leaf, and puts the router into the leaf's VRF.
func (s *workloadSite) addFabric() {
	s.T.Helper()
	leaf := routing.StartLeaf(s.Ctx, s.T, s.Bare.Bare, appVNI)
	s.setEVPN("network", appNetwork.ID, testbed.Object{"vni": appVNI})
	s.setEVPN("router", "router", testbed.Object{"vni": routing.RoutedVNI, "cidrs": routing.VRFCIDRs})

	host := func(name string, ip netip.Addr) lab.HostConfig {
		return lab.HostConfig{Name: name, MAC: fmt.Sprintf("02:00:00:00:02:%02x", ip.As4()[3]), Address: ip.String() + "/24", MTU: testbed.TunnelMTU}
	}
	bridged, routed := host("metal", leafHostIP), host("office", vrfHostIP)
	metal, office := leaf.AddHost(s.Ctx, appVNI, bridged).NS, leaf.AddRoutedHost(s.Ctx, routed).NS
	s.addIPv6(metal, bridged.MAC, leafHostIP)
	s.addIPv6(office, routed.MAC, vrfHostIP)
	s.ip(office, "route add default via %s", routing.VRFGateways[1].Addr())
	s.addedRoutes = append(s.addedRoutes,
		directRoute("host at a leaf", s.consumer.NS, leafHostIP, metal), directRoute("from a leaf", metal, s.web.ip, s.web.NS),
		directRoute("host in a VRF", s.database.NS, vrfHostIP, office), directRoute("from a VRF", office, s.web.ip, s.web.NS),
	)
	s.waitForFabric(metal, leafHostIP, s.consumer, s.web)
	s.waitForFabric(office, vrfHostIP, s.database, s.web)
}

func (s *workloadSite) setEVPN(kind, key string, settings testbed.Object) {
	s.T.Helper()
	var body testbed.Object
	s.NoError(s.Read(s.Ctx, server.ObjectPath(kind, key), &body))
	body["evpn"] = settings
	s.Update(kind, key, body)
}

// waitForFabric waits until a host and some VMs have each other's routes.
func (s *workloadSite) waitForFabric(host *netns.NS, address netip.Addr, vms ...*workloadVM) {
	s.T.Helper()
	for _, ip := range []netip.Addr{address, twin(address)} {
		service, err := probe.ServeTCP(host, netip.AddrPortFrom(ip, portOpening))
		s.NoError(err)
		defer service.Close()
		for _, vm := range vms {
			s.NoError(s.Dial(&lab.Host{NS: vm.NS, Name: vm.Name}, service.Address).Reset())
		}
	}
}
