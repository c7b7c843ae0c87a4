package agent

import (
	"slices"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/workload"
	"kvnet/model"
)

// ipv6OnlyDisturbances run a second time, on hosts and servers without IPv4.
var ipv6OnlyDisturbances = []string{"migration together", "migration while the leader dies", "failover", "encrypted failover", "encryption on and off"}

func init() {
	for _, name := range ipv6OnlyDisturbances {
		d := disturbances[slices.IndexFunc(disturbances, func(d disturbance) bool { return d.name == name })]
		d.name, d.nodes, d.short = "without IPv4, "+name, d.nodes.IPv6Only(), name == "failover"
		d.noFabric = true
		disturbances = append(disturbances, d)
	}
	disturbances = append(disturbances, moveOfTheTunnels(plaintextMoveGap), withEncryption(moveOfTheTunnels(encryptedMoveGap)))
}

// moveOfTheTunnels moves a cluster to IPv6 and back, as the manual says. Each move may pause the traffic for a gap.
func moveOfTheTunnels(gap time.Duration) disturbance {
	setFlag := func(f model.Family) func(*workloadSite) {
		return func(s *workloadSite) {
			s.NoError(testbed.SetTunnelFamily(s.Ctx, s.Servers, f))
			s.waitManaged()
			s.expectTunnelFamily(1 - f)
		}
	}
	readdress := func(f model.Family) func(*workloadSite) {
		return func(s *workloadSite) {
			s.readdressNodes(f, gap)
			s.waitManaged()
		}
	}
	return disturbance{
		name: "move of the tunnels", noFabric: true, nodes: twoGateways, arrange: webApart,
		prepare: func(s *workloadSite) { s.NoError(s.AddDataAddresses(s.Ctx, model.IPv6)) },
		steps: []step{
			{"the flag", setFlag(model.IPv6), noLoss},
			{"the move to IPv6", readdress(model.IPv6), workload.Allowance{Gap: gap}},
			{"the flag's removal", setFlag(model.IPv4), noLoss},
			{"the move back", readdress(model.IPv4), workload.Allowance{Gap: gap}},
		},
	}
}
