package agent

import (
	"reflect"

	"kvnet/cmd/internal/agent/protocol"
	"kvnet/internal/agent/filter"
)

// installFilter writes the tunnel filter if its rules have changed or a firewall tool has flushed it.
func (a *agent) installFilter(s *protocol.Settings) error {
	if !a.c.TunnelFilter {
		// The flag is also for hosts without nftables, where the removal fails.
		if removed, _ := filter.Remove(); removed {
			a.log.Info("tunnel filter removed")
		}
		return nil
	}
	installed, dropped, err := filter.Status()
	if err != nil {
		return err
	}
	if dropped > a.dropped {
		a.metrics.dropped.Add(float64(dropped - a.dropped))
	}
	a.dropped = dropped
	rules := &filter.Rules{Nodes: s.NodeAddresses, UDPPorts: s.TunnelUDPPorts, TCPPorts: s.TunnelTCPPorts, DropDNAT: a.c.ServiceAccountTokenFile != ""}
	if installed && reflect.DeepEqual(rules, a.filter) {
		return nil
	}
	if err := filter.Apply(*rules); err != nil {
		return err
	}
	a.filter, a.dropped = rules, 0
	a.log.Info("tunnel filter installed", "addresses", len(rules.Nodes))
	return nil
}
