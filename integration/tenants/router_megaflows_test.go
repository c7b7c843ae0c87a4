package tenants

import (
	"net/netip"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// snatMegaflows counts what all nodes cache for short connections of one VM through SNAT.
func snatMegaflows(s *site, l layoutPair) {
	const connections, goal = 100, 24
	red := s.addMixedTenant("red", l)
	vm := s.AddVM("vm", red.First, w1, 11)
	s.Settle()
	s.ExpectSNAT(vm, red.Router)
	s.takeMegaflows()

	for i := range uint16(connections) {
		const step = 283 // varies the low and the high bits of the port
		c, err := probe.OpenTCPFrom(s.Within(timeout), vm.NS, 32768+i*step, netip.AddrPortFrom(netip.MustParseAddr(lab.InternetIP), testsite.TCPPort))
		s.NoError(err)
		s.NoError(c.Shutdown(s.Within(timeout)))
	}
	flows, total := s.takeMegaflows(), 0
	for _, node := range s.Nodes() {
		total += len(flows[node])
		s.T.Logf("%d megaflows on %s", len(flows[node]), node)
	}
	if total == 0 || total > goal {
		s.T.Errorf("%d connections leave %d megaflows, want 1 to %d:\n%s", connections, total, goal, flows)
	}
}
