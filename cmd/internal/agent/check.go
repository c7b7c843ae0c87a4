package agent

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/conntrack"
	"kvnet/cmd/internal/host/firewall"
	"kvnet/cmd/internal/host/preflight"
	"kvnet/southbound/bridges"
)

// kernelInterval is how often the agent looks for kernel modules.
const kernelInterval = time.Minute

// managerStatusDelay covers the 5 s that ovsdb-server may take to write the status of a new manager.
const managerStatusDelay = 8 * time.Second

var hostRoot = os.DirFS("/")

// Check runs the preflight checks once, with the settings that an agent has stored or else with the
// servers' defaults. It changes nothing.
func Check(ctx context.Context, c Config, uplinks []string) preflight.Results {
	var results preflight.Results
	var stored *agentapi.Settings
	if err := stateDir(c.StateDir).readJSON(settingsFile, &stored); err != nil {
		stored = nil
		results = append(results, preflight.Result{Check: "settings", Status: preflight.Unknown, Found: "using the defaults: " + err.Error()})
	}
	h := preflight.Host{Root: hostRoot, Kernel: preflight.ReadKernel(hostRoot), TunnelFilter: c.TunnelFilter, Servers: c.Servers}
	h.Firewalls = firewall.Input()
	h.SharedCNIBinDir = c.sharedCNIBinDir()
	if stored != nil {
		h.Settings = *stored
	} else {
		var standard bridges.UDPPorts
		h.Settings = agentapi.Settings{OVSDBPort: agentapi.DefaultOVSDBPort, TunnelUDPPorts: []uint16{standard.Of("vxlan"), standard.Of("geneve")}}
	}
	h.Settings.Uplinks = slices.Compact(slices.Sorted(slices.Values(slices.Concat(h.Settings.Uplinks, uplinks))))
	if stored == nil || stored.ManagementIP.IsValid() || len(uplinks) > 0 {
		db := database{runDir: c.OVSRunDir}
		defer db.close()
		h.Switch = db.inspect(ctx)
	}
	return append(results, preflight.Run(ctx, h)...)
}

// sharedCNIBinDir is the CNI directory in Kubernetes, where Multus and the pod network must have their plugins too.
func (c Config) sharedCNIBinDir() string {
	if c.ServiceAccountTokenFile == "" {
		return ""
	}
	return c.CNIBinDir
}

// inspect returns the state of Open vSwitch.
func (d *database) inspect(ctx context.Context) *preflight.Switch {
	s := &preflight.Switch{}
	s.Tables, s.Root, s.DatabaseErr = d.read(ctx)
	s.Names = switchOf(s.Tables)
	s.Version, s.VersionErr = conntrack.Switch{RunDir: d.runDir}.Version(ctx)
	return s
}

// withPreflight adds the columns that the checks read.
func withPreflight(columns map[string][]string) map[string][]string {
	all := maps.Clone(columns)
	for table, more := range preflight.Columns {
		all[table] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all[table], more))))
	}
	return all
}

// unserved is the failure of a host whose Open vSwitch is missing or another CNI's.
type unserved struct{ preflight.Result }

func (u unserved) Unwrap() error { return u.Result }

// preflight runs the checks and records their failures. It returns the one that keeps the agent from using Open vSwitch.
// No other failure stops a task. The servers are not dialled, because followServers reports on them.
func (a *agent) preflight(ctx context.Context, s *agentapi.Settings) error {
	if time.Since(a.kernelRead) > kernelInterval {
		a.kernel, a.kernelRead = preflight.ReadKernel(hostRoot), time.Now()
		a.inputFirewalls = firewall.Input()
	}
	h := preflight.Host{Root: hostRoot, Kernel: a.kernel, Firewalls: a.inputFirewalls, TunnelFilter: a.c.TunnelFilter, ForReport: true}
	h.SharedCNIBinDir = a.c.sharedCNIBinDir()
	if s != nil && s.ManagementIP.IsValid() {
		if !a.kernelDatapath && time.Since(a.kernelProbed) > kernelInterval {
			_, err := netlink.GenlFamilyGet("ovs_datapath") // runs modprobe
			a.kernelDatapath, a.kernelProbed = err == nil, time.Now()
		}
		h.Kernel.SetDatapath(a.kernelDatapath)
		h.Settings, h.Switch = *s, a.database.inspect(ctx)
		// A port that was taken before the manager existed is somebody else's.
		h.Switch.ManagerIsNew = time.Since(a.database.managerSince) < managerStatusDelay && !a.status.hasFailed(preflight.CheckOVSDBPort)
		if h.Switch.Tables != nil {
			a.tunnelPorts = h.Switch.TunnelPorts()
			a.megaflows.inspect(h.Switch)
		}
	}
	failures := preflight.Run(ctx, h).Failures()
	if ctx.Err() == nil {
		a.status.recordFindings(failures)
	}
	switch blockers := failures.Failures(preflight.CheckDatabase, preflight.CheckOwner); {
	case len(blockers) == 0:
		return nil
	case blockers[0].Check == preflight.CheckOwner || errors.Is(h.Switch.DatabaseErr, errNoOVS):
		return unserved{blockers[0]}
	default:
		return blockers[0]
	}
}
