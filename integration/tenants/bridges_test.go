package tenants

import (
	"net/http"
	"net/netip"
	"slices"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// expectFullService checks that VMs of a tenant's first network reach each other, a VM of its second
// network and the outside, and that floating IPs reach them.
func (s *site) expectFullService(t *tenant, routed *host, vms ...*host) {
	s.t.Helper()
	s.settle()
	for i, vm := range vms {
		others := slices.Delete(slices.Clone(vms), i, i+1)
		for _, other := range others {
			s.expectReach(vm, other)
		}
		s.expectDelivery("broadcast of "+vm.name, vm.udpTo(broadcast), others, hosts{vm, routed})
		s.expectOffer(vm)
		s.expectReach(vm, routed)
		s.expectReach(routed, vm)
		s.expectSNAT(vm, t.router)
	}
	floating := map[*host]netip.Addr{}
	for _, vm := range vms {
		floating[vm], _ = s.addFloatingIP("fip", t.router, vm.name, vm.ip)
	}
	s.settle()
	for vm, address := range floating {
		s.expectConnection(s.ext, address, vm, s.ext.ip)
		s.expectConnection(vm, s.ext.ip, s.ext, address)
	}
}

func networkWithoutBridge(s *site, l layout) {
	red, blue := s.addTenant("red", l), s.addTenant("blue", l)
	a, b, c := s.addVM("a", red.first, w1, 11), s.addVM("b", red.first, w1, 12), s.addVM("c", red.first, w2, 13)
	blueVMs := hosts{s.addVM("blue", blue.first, w1, 12), s.addVM("blue", blue.first, w2, 13)}
	s.expectFullService(red, s.addVM("routed", red.second, w1, 21), a, b, c)

	s.expectReach(blueVMs[0], blueVMs[1])
	s.expectDelivery("red's broadcast", a.udpTo(broadcast), hosts{b, c}, blueVMs)
	for _, vm := range blueVMs {
		s.expectDrop("red's unicast to blue", a.udpTo(vm.endpoint()), blueVMs...)
	}
	for _, worker := range []string{w1, w2} {
		s.expectBridge(worker, model.TenantBridge(uint32(red.first.segment)), false)
	}
}

// expectBridge checks whether a worker has a bridge now.
func (s *site) expectBridge(worker, bridge string, want bool) {
	s.t.Helper()
	bridges, err := s.Node(worker).Bridges(s.ctx)
	s.must(err)
	if slices.Contains(bridges, bridge) != want {
		s.t.Errorf("%s has the bridges %v; want %s among them: %t", worker, bridges, bridge, want)
	}
}

// mixedBridges has VMs of one network on br-int and on its own bridge, and then gives up that bridge.
func mixedBridges(s *site, l layout) {
	first := s.addNetwork("red", l, firstSubnet)
	second := s.addNetwork("red", layout{l.kind, true}, secondSubnet)
	red := &tenant{s.addRouter("red", s.newMAC(), first, second), first, second}
	old, near := s.addVM("old", first, w1, 11), s.addVM("near", first, w1, 12, onBridge(lab.BrInt))
	far := s.addVM("far", first, w2, 13, onBridge(lab.BrInt))
	s.expectFullService(red, s.addVM("routed", second, w1, 21), old, near, far)
	s.expectBridge(w1, model.TenantBridge(uint32(second.segment)), false)
	s.expectBridge(w2, first.bridge, true)

	first.body["dedicatedBridge"] = false
	s.write(http.MethodPut, server.ObjectPath("network", first.id), first.body)
	s.WaitBridge(s.ctx, w2, first.bridge, false)
	s.settle()
	s.expectBridge(w1, first.bridge, true)
	s.expectReach(old, near)
	s.expectReach(far, old)
	s.expectOffer(old)

	s.deleteVM(old)
	s.WaitBridge(s.ctx, w1, first.bridge, false)
	s.expectReach(near, far)
}
