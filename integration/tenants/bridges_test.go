package tenants

import (
	"net/netip"
	"slices"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/model"
)

// expectFullService checks that VMs of a tenant's first network reach each other, a VM of its second
// network and the outside, and that floating IPs reach them.
func (s *site) expectFullService(t *testsite.Tenant, routed *host, vms ...*host) {
	s.T.Helper()
	s.Settle()
	for i, vm := range vms {
		others := slices.Delete(slices.Clone(vms), i, i+1)
		for _, other := range others {
			s.ExpectReach(vm, other)
		}
		s.ExpectDelivery("broadcast of "+vm.Name, vm.UDPTo(testsite.Broadcast), others, hosts{vm, routed})
		s.expectOffer(vm)
		s.ExpectReach(vm, routed)
		s.ExpectReach(routed, vm)
		s.ExpectSNAT(vm, t.Router)
	}
	floating := map[*host]netip.Addr{}
	for _, vm := range vms {
		floating[vm], _ = s.AddFloatingIP("fip", t.Router, vm.Name, vm.Addr)
	}
	s.Settle()
	for vm, address := range floating {
		s.ExpectConnection(s.Upstream, address, vm, s.Upstream.Addr)
		s.ExpectConnection(vm, s.Upstream.Addr, s.Upstream, address)
	}
}

func networkWithoutBridge(s *site, l layout) {
	red, blue := s.AddTenant("red", l), s.AddTenant("blue", l)
	a, b, c := s.AddVM("a", red.First, w1, 11), s.AddVM("b", red.First, w1, 12), s.AddVM("c", red.First, w2, 13)
	blueVMs := hosts{s.AddVM("blue", blue.First, w1, 12), s.AddVM("blue", blue.First, w2, 13)}
	s.expectFullService(red, s.AddVM("routed", red.Second, w1, 21), a, b, c)

	s.ExpectReach(blueVMs[0], blueVMs[1])
	s.ExpectDelivery("red's broadcast", a.UDPTo(testsite.Broadcast), hosts{b, c}, blueVMs)
	for _, vm := range blueVMs {
		s.ExpectDrop("red's unicast to blue", a.UDPTo(vm.Endpoint()), blueVMs...)
	}
	for _, worker := range []string{w1, w2} {
		s.expectBridge(worker, model.TenantBridge(uint32(red.First.Segment)), false)
	}
}

// expectBridge checks whether a worker has a bridge now.
func (s *site) expectBridge(worker, bridge string, want bool) {
	s.T.Helper()
	bridges, err := s.Node(worker).Bridges(s.Ctx)
	s.NoError(err)
	if slices.Contains(bridges, bridge) != want {
		s.T.Errorf("%s has the bridges %v; want %s among them: %t", worker, bridges, bridge, want)
	}
}

// mixedBridges has VMs of one network on br-int and on its own bridge, and then gives up that bridge.
func mixedBridges(s *site, l layout) {
	first := s.AddNetwork("red", l, testsite.FirstSubnet)
	second := s.AddNetwork("red", layout{Kind: l.Kind, OnBrInt: true}, testsite.SecondSubnet)
	red := &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), first, second), First: first, Second: second}
	old, near := s.AddVM("old", first, w1, 11), s.AddVM("near", first, w1, 12, testsite.OnBridge(lab.BrInt))
	far := s.AddVM("far", first, w2, 13, testsite.OnBridge(lab.BrInt))
	s.expectFullService(red, s.AddVM("routed", second, w1, 21), old, near, far)
	s.expectBridge(w1, model.TenantBridge(uint32(second.Segment)), false)
	s.expectBridge(w2, first.Bridge, true)

	first.Body["dedicatedBridge"] = false
	s.Update("network", first.ID, first.Body)
	s.WaitBridge(s.Ctx, w2, first.Bridge, false)
	s.Settle()
	s.expectBridge(w1, first.Bridge, true)
	s.ExpectReach(old, near)
	s.ExpectReach(far, old)
	s.expectOffer(old)

	s.DeleteVM(old)
	s.WaitBridge(s.Ctx, w1, first.Bridge, false)
	s.ExpectReach(near, far)
}
