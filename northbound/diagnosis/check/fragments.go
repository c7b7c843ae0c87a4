package check

import (
	"fmt"

	"kvnet/model"
	"kvnet/southbound/externalids"
	"kvnet/southbound/flow"
)

// fragmentDrops adds the finding for a problem of a node's agent, and returns true, if that is about dropped oversized packets.
func (c *checker) fragmentDrops(n *model.Node, problem string) bool {
	var meter uint32
	if _, err := fmt.Sscanf(problem, externalids.FragmentMeter, &meter); err != nil {
		return false
	}
	report := func(subject model.Ref, who string) {
		c.addFor(warning, "mtu", subject, fmt.Sprintf("%s has recently dropped packets that exceed an MTU, because it fragments at most %d a second", who, flow.RateOf(meter)),
			"if a VM runs a VPN, lower the VPN's MTU at both ends; WireGuard's must be 80 below the network's. kvnet top shows the busiest VMs")
	}
	if meter == flow.MeterIDGatewayFragments {
		report(model.RefOf(n), "this gateway")
	}
	for st := range c.DB.RouterStatuses() {
		if flow.MeterIDAgentFragments+uint32(model.ZoneNumber(st.ZoneOn(n))) == meter {
			report(model.Ref{Kind: model.KindRouter, Key: st.Name}, "router "+st.Name)
		}
	}
	return true
}
