// Package testsite is the lab that packet tests build on: hosts, servers and agents, tenants with their VMs, and checks of
// where packets arrive. A suite embeds Site, and adds only the steps that no other suite needs.
//
//	s := testsite.New(t, lab.BareConfig{Gateways: 1, Workers: 2}, harness.Options{})
//	red := s.AddTenant("red", testsite.VXLAN)
//	vm := s.AddVM("vm", red.First, "w1", 11)
//	s.ExpectSNAT(vm, red.Router)
package testsite
