package tenants

import (
	"errors"
	"net/http"
	"net/netip"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// publicTenant has a VM with a floating IP, and one that uses SNAT.
type publicTenant struct {
	*testsite.Tenant
	public, private *host
	floating        netip.Addr
}

func (s *site) publish(t *testsite.Tenant) publicTenant {
	s.T.Helper()
	public := s.AddVM("public", t.First, w1, 11)
	return publicTenant{t, public, s.AddVM("private", t.First, w2, 12, testsite.InGroups(testsite.EgressOnly)), s.floatingIPOf(t, public)}
}

// addFloatingIPIn gives a VM any address, of any network.
func (s *site) addFloatingIPIn(network string, address netip.Addr, t *testsite.Tenant, vm *host) {
	s.T.Helper()
	id := s.NewName("fip")
	s.Add("floating-ip", id, object{"id": id, "routerName": t.Name, "networkName": network, "floatingIp": address, "fixedIp": vm.Addr, "vmName": vm.Name})
}

// ownExternalAddresses lets each kind of VM reach each kind of its router's external addresses.
func ownExternalAddresses(s *site, l layoutPair) {
	red := s.publish(s.addMixedTenant("red", l))
	pooled, pooledIP := s.AddVM("pooled", red.Second, w1, 21), netip.MustParseAddr("198.18.5.5")
	s.addFloatingIPIn("external", pooledIP, red.Tenant, pooled)
	member := s.AddVM("member", red.Second, w2, 22)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", s.balancerOf(red.Second, member))
	s.Settle()
	for client, source := range map[*host]netip.Addr{red.private: red.SNAT, red.public: red.floating, pooled: pooledIP} {
		s.ExpectConnection(client, red.floating, red.public, source)
		s.ExpectConnection(client, pooledIP, pooled, source)
		s.memberOf(s.openFrom(client, 0, floatingVIP), member)
	}
}

// floatingIPOfAnotherLAN has no effect, so its VM keeps SNAT.
func floatingIPOfAnotherLAN(s *site, l layoutPair) {
	red, other := s.addMixedTenant("red", l), s.AddNetwork("lan", vlan, "172.17.0")
	vm := s.AddVM("vm", red.First, w1, 11)
	s.addFloatingIPIn(other.ID, other.Address(50), red, vm)
	s.Settle()
	s.ExpectSNAT(vm, red.Router)
}

// expectExternalReach checks that both VMs of a tenant reach a host, from their external addresses.
func (s *site) expectExternalReach(from publicTenant, address netip.Addr, to *host) {
	s.T.Helper()
	s.ExpectConnection(from.private, address, to, from.SNAT)
	s.ExpectConnection(from.public, address, to, from.floating)
}

// addExternalMachine adds a host of the external network.
func (s *site) addExternalMachine() *host {
	s.T.Helper()
	return s.AddMachine("lan", lab.SegmentExternal, s.NewExternalIP())
}

func externalOnLink(s *site, l layoutPair) {
	red, blue := s.publish(s.addMixedTenant("red", l)), s.publish(s.addMixedTenant("blue", l))
	member := s.AddVM("member", red.Second, w2, 21)
	floatingVIP, _ := s.AddFloatingIP("fip", red.Router, "", s.balancerOf(red.Second, member))
	machine := s.addExternalMachine()
	s.Settle()

	s.expectExternalReach(red, red.floating, red.public)
	s.ExpectConnection(member, red.floating, red.public, red.SNAT)
	s.expectExternalReach(blue, red.floating, red.public)
	s.expectExternalReach(blue, floatingVIP, member)
	s.NoError(probe.Ping(s.Within(timeout), blue.private.NS, red.floating))

	s.ExpectConnection(machine, red.floating, red.public, machine.Addr)
	s.ExpectConnection(machine, floatingVIP, member, machine.Addr)
	s.NoError(probe.Ping(s.Within(timeout), machine.NS, red.floating))
	s.expectExternalReach(blue, machine.Addr, machine)
	s.expectArrival("to a known host of the external network", s.NewDatagram(blue.private, endpoint{MAC: blue.MAC, IP: machine.Addr}), machine, s.Upstream)
	s.ExpectSNAT(red.private, red.Router)
	for _, vm := range (hosts{red.private, red.public}) {
		s.ExpectDrop("a limited broadcast for the router's MAC", vm.UDPTo(endpoint{MAC: red.MAC, IP: testsite.BroadcastIP}), s.Upstream, machine)
		s.ExpectDrop("a multicast for the router's MAC", vm.UDPTo(endpoint{MAC: red.MAC, IP: testsite.MulticastIP}), s.Upstream, machine)
	}

	s.RunIP(machine, "link", "set", "eth0", "address", s.NewMAC().String())
	s.ExpectConnection(machine, red.floating, red.public, machine.Addr)
	s.expectExternalReach(blue, machine.Addr, machine)
}

func (s *site) gatewayOf(r *testsite.Router) (gateway string) {
	s.T.Helper()
	s.Eventually("the gateway of "+r.Name, func() error {
		read, err := s.Router(s.Ctx, r.Name)
		if gateway = read.Gateway; err == nil && gateway == "" {
			err = errors.New("it has none")
		}
		return err
	})
	return gateway
}

func externalAcrossGateways(s *site) {
	red := s.publish(s.AddTenant("red", vxlan))
	gw2 := lab.GatewayName(2)
	body, err := s.AddGateway(s.Ctx, gw2)
	s.NoError(err)
	s.Send(http.MethodPost, server.NodePath, body)
	s.WaitNode(s.Ctx, gw2, "COMPLETE", "")
	var other *testsite.Tenant
	s.Eventually("a router on the second gateway", func() error {
		if other = s.AddTenant("blue", vxlanOnBrInt); s.gatewayOf(other.Router) != gw2 {
			return errors.New("all are on the first")
		}
		return nil
	})
	blue := s.publish(other)
	s.Settle()
	if gateway := s.gatewayOf(red.Router); gateway != gw1 {
		s.T.Fatalf("the first router moved to %s", gateway)
	}
	expectBothWays := func() {
		s.T.Helper()
		s.expectExternalReach(red, blue.floating, blue.public)
		s.expectExternalReach(blue, red.floating, red.public)
	}
	expectBothWays()

	held := s.openFrom(red.public, 0, blue.floating)
	s.Send(http.MethodPost, "/kvnet/v1/gateways/"+gw2+"/drain", nil)
	s.Eventually("both routers on the first gateway", func() error {
		if s.gatewayOf(blue.Router) != gw1 {
			return errors.New("one is on the second")
		}
		return nil
	})
	s.Settle()
	expectBothWays()
	s.NoError(held.Echo("ping", timeout))
}
