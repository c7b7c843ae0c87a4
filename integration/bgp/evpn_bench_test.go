package bgp

import (
	"slices"
	"testing"
	"time"

	"kvnet/integration/internal/routing"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// BenchmarkRouteUntilRules begins when the leaf's bridge learns a MAC, so it includes FRR's time.
func BenchmarkRouteUntilRules(b *testing.B) {
	s := newFabricSite(b, lab.BareConfig{Gateways: 1, Workers: 2}, 0)
	red := s.addStretchedTenant("red", testsite.VXLANOnBrInt, redVNI)
	s.AddVM("vm", red.First, "w2", 11)
	metal := s.addLeafHost(redVNI, red.First, 201)
	s.waitRoute(redVNI, routing.VTEP, api.EVPNRouteLearned)
	for b.Loop() {
		mac := s.NewMAC()
		s.NoError(metal.FrameAs(mac, metal.MAC)(s.NewToken()))
		for installed := false; !installed; time.Sleep(time.Millisecond) {
			flows, _, err := s.Flows(s.Ctx, "", "evpn/network/"+red.First.ID+"/route/"+mac.String())
			s.NoError(err)
			installed = slices.ContainsFunc(flows, func(f server.Flow) bool { return f.State == "installed" })
		}
	}
}
