package tenants

import (
	"maps"
	"net/http"
	"net/netip"
	"os"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// layoutPair is the layouts of a tenant's two networks.
type layoutPair struct{ first, second layout }

func (p layoutPair) String() string {
	if p.first == p.second {
		return p.first.String()
	}
	return p.first.String() + " and " + p.second.String()
}

// TestRouter runs each case with each of its layouts. The short suite runs the first layout of the
// cases that are marked short.
func TestRouter(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	var (
		dedicated  = layoutPair{vxlan, vxlan}
		onBrInt    = layoutPair{vxlanOnBrInt, vxlanOnBrInt}
		mixed      = layoutPair{vxlan, geneveBrInt}
		vlans      = layoutPair{vlan, vlan}
		fromTunnel = layoutPair{vxlanOnBrInt, vlan}
		tunnels    = []layoutPair{mixed, dedicated, onBrInt, {geneveBrInt, gre}}
		common     = []layoutPair{dedicated, onBrInt, vlans}
		all        = []layoutPair{mixed, dedicated, onBrInt, vlans, fromTunnel, {flat, vxlan}}
	)
	type testCase struct {
		name    string
		test    func(*site, layoutPair)
		short   bool
		layouts []layoutPair
	}
	cases := []testCase{
		// First, so that no connection of another case is still closing.
		{"SNAT connections share their megaflows", snatMegaflows, short, common},

		{"workers route between tunnel networks", distributedRouting, short, tunnels},
		{"a member is reached through its VIP and directly", memberAndVIP, short, all},
		{"ten members get equal shares", evenShares, short, []layoutPair{onBrInt}},

		{"TTL is decremented and expires", timeExceeded, short, all},
		{"a packet with DF that is too large is refused", fragmentationNeeded, short, all},
		{"large datagrams without DF arrive", largeDatagrams, short, common},
		{"the largest datagrams do no harm", largestDatagrams, long, common},
		{"every gateway address answers pings", gatewayPings, long, all},
		{"ICMP errors are limited for each router", icmpMeter, long, []layoutPair{dedicated, vlans}},
		{"NAT translates ICMP errors", icmpErrorsThroughNAT, short, common},

		{"external addresses need no upstream router", externalOnLink, short, common},
		{"VMs reach their router's external addresses", ownExternalAddresses, short, common},
		{"a floating IP of another LAN cuts no VM off", floatingIPOfAnotherLAN, short, common},
		{"the first packet to a neighbour in the LAN arrives", firstPacketToLAN, short, common},
		{"neighbours are learned as by ARP", neighbourLearning, short, common},
		{"a dead neighbour starves no other", deadNeighbour, long, common},
		{"the external network has the smaller MTU", narrowExternalNetwork, long, common},
		{"a silent neighbour is found", silentHolder, short, common},
		{"a neighbour that moves silently is found", silentMove, long, common},
		{"a floating IP finds a silent machine inside a VM", silentFixedAddress, short, common},
		{"a VM uses many addresses at once", manyAddresses, short, common},
		{"the upstream router relearns addresses", upstreamRelearns, ovs.VirtualClock(), common}, // it waits for 30 s

		{"static routes lead through VMs", routesThroughVMs, short, all},
		{"a static route follows a virtual next hop", virtualNextHop, long, common},
		{"a static route leads to an external host", externalNextHop, long, common},

		{"networks are routed without NAT", routingWithoutNAT, short, all[:5]},
		{"one router routes a prefix", onePrefixOneRouter, long, common},
		{"no path without NAT exceeds the recirculation budget", routedRecirculations, long, recirculationLayouts},
		{"old masks work in a widened prefix", widenedPrefix, short, common},
		{"ports that allow everything pass asymmetric paths", asymmetricPath, short, common},
		{"invalid packets leave with the SNAT address", invalidPacketsThroughSNAT, short, common},

		{"FTP opens the announced connection", ftpHelper, short, common},
		{"passive FTP works with a floating IP", ftpWithFloatingIP, short, common},
		{"TFTP opens the announced connection", tftpHelper, short, common},

		{"no host outside passes for a neighbour", insideSourcesFromOutside, short, common},
		{"no host outside passes for a health check", forgedHealthCheck, short, common},
		{"errors may come from an internal address", errorsFromInsideSources, short, common},
		{"the next holder of an address gets no flow", nextHolderOfAddress, short, common},
		{"the next holder of a virtual address gets no flow", nextHolderOfVirtualAddress, short, common},

		{"no path exceeds the recirculation budget", recirculationBudget, short, recirculationLayouts},
		{"a peered packet costs as much as a routed one", peeredCost, short, tunnels},

		// Last, so that the short suite need not wait for the gateway's return.
		{"workers route without the gateway", routingWithoutGateway, short, tunnels[:3]},
	}
	testenv.Split(cases, func() *site { return newRouterSite(t) }, func(s *site, c testCase) {
		s.run(c.name, c.short, func(s *site) {
			for i, l := range drawn(s, c.layouts) {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
			}
		})
	})
}

// newRouterSite returns a site whose upstream router forwards nothing.
func newRouterSite(t *testing.T) *site {
	t.Helper()
	s := newSite(t)
	s.setIPv4Option(s.Upstream.NS, "ip_forward", "0")
	s.setIPv4Option(s.Upstream.NS, "icmp_ratemask", "0")
	return s
}

func TestRouterOnAnotherGateway(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	externalAcrossGateways(newRouterSite(t))
}

func TestRouterWithoutHelpers(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	helpersOff(newRouterSite(t))
}

// setIPv4Option sets a sysctl of net.ipv4 in a namespace.
func (s *site) setIPv4Option(ns *netns.NS, name, value string) {
	s.T.Helper()
	s.NoError(ns.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0o600) }))
}

// addMixedTenant is addTenant with a layout for each network.
func (s *site) addMixedTenant(prefix string, l layoutPair) *testsite.Tenant {
	s.T.Helper()
	first, second := s.AddNetwork(prefix, l.first, testsite.FirstSubnet), s.AddNetwork(prefix, l.second, testsite.SecondSubnet)
	return &testsite.Tenant{Router: s.AddRouter(prefix, s.NewMAC(), first, second), First: first, Second: second}
}

// floatingIPOf creates a floating IP for a VM.
func (s *site) floatingIPOf(t *testsite.Tenant, vm *host) netip.Addr {
	s.T.Helper()
	address, warnings := s.AddFloatingIP("fip", t.Router, vm.Name, vm.Addr)
	s.ExpectNoWarning("the floating IP of "+vm.Name, warnings)
	return address
}

// balancerOf creates a load balancer for tcpPort and udpPort, and returns its VIP.
func (s *site) balancerOf(n *testsite.Network, members ...*host) netip.Addr {
	s.T.Helper()
	var addresses []netip.Addr
	for _, m := range members {
		addresses = append(addresses, m.Addr)
	}
	name := s.NewName("lb")
	body := object{"name": name, "networkId": n.ID, "members": addresses, "rules": []object{
		{"protocol": "TCP", "portRangeMin": testsite.TCPPort, "portRangeMax": testsite.TCPPort},
		{"protocol": "UDP", "portRangeMin": testsite.UDPPort, "portRangeMax": testsite.UDPPort},
	}}
	maps.Copy(body, n.VIPFields(200))
	s.Add("loadbalancer", name, body)
	return n.Address(200)
}

// putRoutes replaces the static routes of a tenant's router.
func (s *site) putRoutes(t *testsite.Tenant, routes ...object) testsite.Response {
	s.T.Helper()
	body := t.Body()
	body["routes"] = append([]object{}, routes...)
	return s.Request(http.MethodPut, server.ObjectPath("router", t.Name), body)
}
