package tenants

import (
	"errors"
	"net/http"
	"net/netip"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// publicTenant has a VM with a floating IP, and one that uses SNAT.
type publicTenant struct {
	*tenant
	public, private *host
	floating        netip.Addr
}

func (s *site) publish(t *tenant) publicTenant {
	s.t.Helper()
	public := s.addVM("public", t.first, w1, 11)
	return publicTenant{t, public, s.addVM("private", t.first, w2, 12, inGroups(egressOnly)), s.floatingIPOf(t, public)}
}

// expectExternalReach checks that both VMs of a tenant reach a host, from their external addresses.
func (s *site) expectExternalReach(from publicTenant, address netip.Addr, to *host) {
	s.t.Helper()
	s.expectConnection(from.private, address, to, from.snat)
	s.expectConnection(from.public, address, to, from.floating)
}

// addExternalMachine adds a host of the external network.
func (s *site) addExternalMachine() *host {
	s.t.Helper()
	return s.addMachine("lan", lab.SegmentExternal, s.newExternalIP())
}

func externalOnLink(s *site, l layoutPair) {
	red, blue := s.publish(s.addMixedTenant("red", l)), s.publish(s.addMixedTenant("blue", l))
	member := s.addVM("member", red.second, w2, 21)
	floatingVIP, _ := s.addFloatingIP("fip", red.router, "", s.balancerOf(red.second, member))
	machine := s.addExternalMachine()
	s.settle()

	s.expectExternalReach(red, red.floating, red.public)
	s.expectConnection(member, red.floating, red.public, red.snat)
	s.expectExternalReach(blue, red.floating, red.public)
	s.expectExternalReach(blue, floatingVIP, member)
	s.must(probe.Ping(s.within(timeout), blue.private.NS, red.floating))

	s.expectConnection(machine, red.floating, red.public, machine.ip)
	s.expectConnection(machine, floatingVIP, member, machine.ip)
	s.must(probe.Ping(s.within(timeout), machine.NS, red.floating))
	s.expectExternalReach(blue, machine.ip, machine)
	s.expectArrival("to a known host of the external network", s.newDatagram(blue.private, endpoint{blue.mac, machine.ip}), machine, s.ext)
	s.expectSNAT(red.private, red.router)
	for _, vm := range (hosts{red.private, red.public}) {
		s.expectDrop("a limited broadcast for the router's MAC", vm.udpTo(endpoint{red.mac, broadcastIP}), s.ext, machine)
		s.expectDrop("a multicast for the router's MAC", vm.udpTo(endpoint{red.mac, multicastIP}), s.ext, machine)
	}

	s.ip(machine, "link", "set", "eth0", "address", s.newMAC().String())
	s.expectConnection(machine, red.floating, red.public, machine.ip)
	s.expectExternalReach(blue, machine.ip, machine)
}

func (s *site) gatewayOf(r *router) (gateway string) {
	s.t.Helper()
	s.eventually("the gateway of "+r.name, func() error {
		read, err := s.Router(s.ctx, r.name)
		if gateway = read.Gateway; err == nil && gateway == "" {
			err = errors.New("it has none")
		}
		return err
	})
	return gateway
}

func externalAcrossGateways(s *site) {
	red := s.publish(s.addTenant("red", vxlan))
	gw2 := lab.GatewayName(2)
	body, err := s.AddGateway(s.ctx, gw2)
	s.must(err)
	s.write(http.MethodPost, server.NodePath, body)
	s.WaitNode(s.ctx, gw2, "COMPLETE", "")
	var other *tenant
	s.eventually("a router on the second gateway", func() error {
		if other = s.addTenant("blue", vxlanOnBrInt); s.gatewayOf(other.router) != gw2 {
			return errors.New("all are on the first")
		}
		return nil
	})
	blue := s.publish(other)
	s.settle()
	if gateway := s.gatewayOf(red.router); gateway != gw1 {
		s.t.Fatalf("the first router moved to %s", gateway)
	}
	expectBothWays := func() {
		s.t.Helper()
		s.expectExternalReach(red, blue.floating, blue.public)
		s.expectExternalReach(blue, red.floating, red.public)
	}
	expectBothWays()

	held := s.openFrom(red.public, 0, blue.floating)
	s.write(http.MethodPost, "/kvnet/v1/gateways/"+gw2+"/drain", nil)
	s.eventually("both routers on the first gateway", func() error {
		if s.gatewayOf(blue.router) != gw1 {
			return errors.New("one is on the second")
		}
		return nil
	})
	s.settle()
	expectBothWays()
	s.must(held.Echo("ping", timeout))
}
