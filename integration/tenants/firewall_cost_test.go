package tenants

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kvnet/integration/internal/testsite"
	"kvnet/model"
)

// addAllPolicies gives VMs as many policies as there can be. None matches TCP to tcpPort, so the switch must consider all.
func (s *site) addAllPolicies(vms ...*host) (names []string) {
	for i := range model.MaxFirewallPolicies {
		peers := object{"direction": "ingress", "remoteIpPrefix": fmt.Sprintf("10.200.%d.0/%d", i, 24+i%8)}
		names = append(names, s.addPolicy([]string{"Deny", "Allow"}[i%2], i, vms, portRule("egress", "tcp", uint16(100+i)), peers))
	}
	return names
}

func policyRecirculations(s *site) {
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	client := s.AddVM("client", n, w1, 11)
	server := s.AddVM("server", n, w1, 12)
	s.Settle()
	open := s.openFrom(client, 0, server.Addr)
	count := func() int {
		s.takeMegaflows()
		s.NoError(open.Echo("ping", timeout))
		return s.takeMegaflows()[w1].Recirculations()
	}
	without := count()
	s.addAllPolicies(client, server)
	s.Settle()
	if with := count(); with != without || with == 0 {
		s.T.Errorf("%d recirculations with policies, and %d without", with, without)
	}
}

const policyRounds = 7

// BenchmarkPolicies measures the userspace datapath, and needs an idle machine. The median round counts.
func BenchmarkPolicies(b *testing.B) {
	const period, tolerance = 2 * time.Second, 1.05
	s := newSite(b, "--audit-interval=2h", "--full-audit-interval=2h")
	s.NoError(s.Node(w1).Vsctl(s.Ctx, "remove", "Open_vSwitch", ".", "other_config", "max-revalidator"))
	n := s.AddNetwork("red", vxlanOnBrInt, testsite.FirstSubnet)
	client := s.AddVM("client", n, w1, 11)
	server := s.AddVM("server", n, w1, 12)
	for _, vm := range (hosts{client, server}) {
		_, err := vm.Capture.Stop()
		s.NoError(err)
	}
	s.Settle()
	open := s.openFrom(client, 0, server.Addr)
	roundTrip := func() time.Duration {
		s.Settle()
		before, err := s.Node(w1).SwitchTime()
		s.NoError(err)
		trips := 0
		for start := time.Now(); time.Since(start) < period; trips++ {
			s.NoError(open.Echo("ping", timeout))
		}
		after, err := s.Node(w1).SwitchTime()
		s.NoError(err)
		return (after - before) / time.Duration(trips)
	}
	var ratios []float64
	for range policyRounds {
		without := roundTrip()
		policies := s.addAllPolicies(client, server)
		with := roundTrip()
		for _, name := range policies {
			s.deletePolicy(name)
		}
		b.Logf("the switch's CPU time for a round trip: %s without policies, %s with %d", without, with, len(policies))
		ratios = append(ratios, float64(with)/float64(without))
	}
	slices.Sort(ratios)
	median := ratios[len(ratios)/2]
	b.Logf("median: %.2f times", median)
	if median > tolerance {
		b.Errorf("that is more than %.2f times", tolerance)
	}
}
