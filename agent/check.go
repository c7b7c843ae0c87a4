package agent

import (
	"context"
	"os"
	"slices"

	"kvnet/agent/feed"
	"kvnet/agent/host/firewall"
	"kvnet/agent/host/ovs"
	"kvnet/agent/host/preflight"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/southbound/bridges"
)

// Check runs the preflight checks once, with the settings that an agent has stored or else with the
// servers' defaults. It changes nothing.
func Check(ctx context.Context, c Config, uplinks []string) preflight.Results {
	var results preflight.Results
	stored, err := feed.ReadSettings(statedir.Dir(c.StateDir))
	if err != nil {
		results = append(results, preflight.Result{Check: "settings", Status: preflight.Unknown, Found: "using the defaults: " + err.Error()})
	}
	h := c.preflightHost()
	h.Kernel = preflight.ReadKernel(h.Root)
	h.Firewalls = firewall.Input()
	h.Servers = c.Servers
	if stored != nil {
		h.Settings = *stored
	} else {
		var standard bridges.UDPPorts
		h.Settings = agentapi.Settings{OVSDBPort: agentapi.DefaultOVSDBPort, TunnelUDPPorts: []uint16{standard.Of("vxlan"), standard.Of("geneve")}}
	}
	h.Settings.Uplinks = slices.Compact(slices.Sorted(slices.Values(slices.Concat(h.Settings.Uplinks, uplinks))))
	if stored == nil || stored.ManagementIP.IsValid() || len(uplinks) > 0 {
		db := ovs.NewDatabase(c.OVSRunDir)
		db.Connect(ctx)
		defer db.Close()
		h.Switch = preflight.ReadSwitch(ctx, db.Snapshot(), ovs.Control{RunDir: c.OVSRunDir})
	}
	return append(results, preflight.Run(ctx, h)...)
}

// preflightHost returns what the flags say about the host.
func (c Config) preflightHost() preflight.Host {
	h := preflight.Host{Root: os.DirFS("/"), TunnelFilter: c.TunnelFilter}
	if c.inKubernetes() { // Multus and the pod network must have their plugins there too
		h.SharedCNIBinDir = c.CNIBinDir
	}
	return h
}
