package tenants

import (
	"net/netip"
	"slices"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
)

func TestNeighboursOnOneWorkerShareOneLookup(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	n := s.AddNetwork("red", geneveBrInt, testsite.FirstSubnet)
	client := s.AddVM("client", n, w1, 11, testsite.InGroups(testsite.EgressOnly))
	server := s.AddVM("server", n, w1, 12, testsite.InGroups(testsite.IngressOnly))
	harness.ServeUDP(t, server.NS, netip.AddrPortFrom(server.Addr, testsite.UDPPort))
	s.Settle()
	s.takeMegaflows()
	for i, step := range s.countRecirculations("between neighbours", &pathTrial{from: client, to: pathDestination{address: server.Addr}}) {
		if got := slices.Max(step.recirculations); got != 1 {
			t.Errorf("%s: %d recirculations, want 1", pathSteps[i].name, got)
		}
	}
	s.ExpectNoConnection(server, client.Addr)
}

func TestANewPortIsPlannedOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	n := s.AddNetwork("red", geneveBrInt, testsite.FirstSubnet)
	neighbour := s.AddVM("first", n, w1, 11)
	var port object
	vm := s.AddVM("new", n, w1, 12, func(v *testsite.VMSpec) { port, v.Port = v.Port, nil })
	s.AddVM("later", n, w1, 13) // once it is bound, the leader has seen the new interface too
	s.Settle()
	deletions := func() float64 {
		count, _, err := s.Server.Metric(s.Ctx, `kvnet_messages_total{kind="flow_delete"}`)
		s.NoError(err)
		return count
	}
	before := deletions()
	port["deviceId"] = s.integrationBridgeOf(w1)
	s.Add("port", vm.MAC.String(), port)
	s.Settle()
	s.ExpectReach(vm, neighbour)
	if got := deletions() - before; got != 0 {
		t.Errorf("%v rules were deleted", got)
	}
}
