package agent

import (
	"reflect"
	"slices"

	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/agent/filter"
)

// installFilter writes the tunnel filter if its rules have changed or a firewall tool has changed it.
func (a *agent) installFilter(s *agentapi.Settings) error {
	if !a.c.TunnelFilter {
		// The flag is also for hosts without nftables, where the removal fails.
		if removed, _ := filter.Remove(); removed {
			a.log.Info("tunnel filter removed")
		}
		return nil
	}
	dropped := filter.Dropped()
	if dropped > a.dropped {
		a.metrics.dropped.Add(float64(dropped - a.dropped))
	}
	a.dropped = dropped
	// The switch has other ports than the settings while they change, and while a new store has yet to learn them.
	ports := slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.TunnelUDPPorts, a.tunnelPorts))))
	rules := &filter.Rules{Nodes: s.NodeAddresses, UDPPorts: ports, TCPPorts: s.TunnelTCPPorts, DropDNAT: a.c.ServiceAccountTokenFile != ""}
	if reflect.DeepEqual(rules, a.filter) && a.filterTable.Matches() {
		return nil
	}
	var err error
	if a.filterTable, err = filter.Apply(*rules); err != nil {
		return err
	}
	a.filter, a.dropped = rules, 0
	a.log.Info("tunnel filter installed", "addresses", len(rules.Nodes))
	return nil
}
