package agent

import (
	"kvnet/integration/internal/testbed"
	"kvnet/model"
)

var sharedNetwork = testbed.Network{ID: "shared", CIDR: "10.50.0.0/24", Type: model.NetworkVXLAN, Segment: 4, MTU: testbed.TunnelMTU}

var sharedVIP = sharedNetwork.Address(201)

// addPeer adds a VM behind another router, which starts and migrates with web. Its load balancer has the options of web's.
func (s *workloadSite) addPeer() {
	s.T.Helper()
	peeringWith := func(router string, n testbed.Network) []testbed.Object {
		return []testbed.Object{{"router": router, "key": "workload", "cidrs": []string{n.CIDR, twinPrefix(n).String()}}}
	}
	s.addDualStackNetwork(sharedNetwork)
	s.Create(s.Ctx, "router", testbed.Object{
		"name": "hub", "mac": "fa:16:3e:01:00:02", "internal": []string{sharedNetwork.ID}, "peerings": peeringWith("router", appNetwork),
	})
	router := workloadRouter()
	router["peerings"] = peeringWith("hub", sharedNetwork)
	s.Update("router", "router", router)

	s.layout.placeBeside("peer", s.web.Name)
	peer := s.addVM("peer", sharedNetwork, 16)
	s.addedRoutes = append(s.addedRoutes, directRoute("peered", s.consumer.NS, peer.ip, peer.NS))
	s.members["shared"] = []*workloadVM{peer}
	s.layout.balancers["shared"] = s.layout.balancers["web"]
	s.addBalancer("shared", sharedNetwork, sharedVIP)
	s.addedRoutes = append(s.addedRoutes, s.balancedRoute("balancer of the peer", s.consumer.NS, sharedVIP, "shared"))
}
