// Package preflight checks what kvnet needs of a host. It changes nothing.
// The running agent and `kvnet agent check` use the same list.
package preflight

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"text/tabwriter"

	"kvnet/agent/host/firewall"
	"kvnet/agent/host/uplink"
	"kvnet/agentapi"
	"kvnet/southbound/ovsdb"
)

// Check names what is examined.
type Check string

// The checks. Those of kernel modules are named after the feature.
const (
	CheckKernel      Check = "kernel"
	CheckDatabase    Check = "ovsdb-server"
	CheckSwitch      Check = "ovs-vswitchd"
	CheckMeters      Check = "meters"
	CheckFTPHelper   Check = "ftp-helper"
	CheckFragments   Check = "fragments"
	CheckOwner       Check = "owner"
	CheckTLS         Check = "tls-files"
	CheckOVSDBPort   Check = "ovsdb-port"
	CheckTunnelPorts Check = "tunnel-ports"
	CheckOpenFlow    Check = "openflow"
	CheckServers     Check = "servers"
	CheckUplinks     Check = "uplinks"
	CheckEgress      Check = "node-egress"
	CheckPlugins     Check = "cni-directory"
)

// Status is the outcome of a check.
type Status string

// The outcomes.
const (
	OK Status = "ok"
	// Unknown means that the answer is not visible from here, or not yet.
	Unknown Status = "unknown"
	// Warning is about something that is not in use, has a substitute, or may fail later.
	Warning Status = "warning"
	Failed  Status = "FAILED"
)

// Result is the outcome of a check. Found and Remedy are single lines.
type Result struct {
	Check         Check
	Status        Status
	Found, Remedy string
}

// Error makes a failed check the error of the task that it prevents.
func (r Result) Error() string { return fmt.Sprintf("%s (remedy: %s)", r.Found, r.Remedy) }

// Results are in the order of the checks. A check may have several.
type Results []Result

// Failures returns the failed results of some checks, or of all if none is named.
func (rs Results) Failures(checks ...Check) Results {
	return slices.DeleteFunc(slices.Clone(rs), func(r Result) bool {
		return r.Status != Failed || len(checks) > 0 && !slices.Contains(checks, r.Check)
	})
}

// Print writes a table and a summary.
func (rs Results) Print(out io.Writer) error {
	var text strings.Builder
	count := map[Status]int{}
	for _, r := range rs {
		count[r.Status]++
		fmt.Fprintf(&text, "%s\t%s\t%s\n", r.Status, r.Check, r.Found)
		if r.Remedy != "" {
			fmt.Fprintf(&text, "\t\tRemedy: %s\n", r.Remedy)
		}
	}
	fmt.Fprintf(&text, "\nFailed: %d. Warnings: %d. Unknown: %d.\n", count[Failed], count[Warning], count[Unknown])
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if _, err := io.WriteString(table, text.String()); err != nil {
		return err
	}
	return table.Flush()
}

// Host is what the checks examine.
type Host struct {
	// Root has /proc and /sys.
	Root   fs.FS
	Kernel Kernel
	// Firewalls may drop packets for the host.
	Firewalls firewall.Firewalls
	// Settings are the servers', or their defaults. ManagementIP may be invalid.
	Settings agentapi.Settings
	// TunnelFilter says that the agent installs the filter.
	TunnelFilter bool
	// SharedCNIBinDir is a directory that must have other CNI plugins than kvnet; empty: there is none.
	SharedCNIBinDir string
	// Switch is nil for a host that is no node, and so needs only the filter.
	Switch *Switch
	// Servers are dialled. They are of the form HOST:PORT.
	Servers []string
	// ForReport leaves out what the leader concludes from other keys of the host report: taken tunnel ports, refused uplinks
	// and a fault of the node egress.
	ForReport bool
}

// Switch is the state of Open vSwitch.
type Switch struct {
	// Tables and Root are those of an ovs.Snapshot. Both are nil if DatabaseErr is not.
	Tables      *ovsdb.Tables
	Root        *ovsdb.Record
	DatabaseErr error
	// Version is that of the running ovs-vswitchd, unless VersionErr is set.
	Version    string
	VersionErr error
	// Names are those of its bridges and interfaces.
	Names uplink.Switch
	// ManagerIsNew says that Tables may still lack the status of the agent's manager.
	ManagerIsNew bool
}

// Run runs all checks that apply to a host.
func Run(ctx context.Context, h Host) Results {
	results := append(Results{h.Kernel.version()}, h.features()...)
	if s := h.Switch; s != nil {
		results = append(results, s.database(), s.vswitchd())
		results = append(results, s.knownBugs()...)
		if s.Tables != nil {
			results = append(results, s.Owner(), s.tlsFiles(), h.openFlow())
		}
		results = append(results, h.ovsdbPort())
		if !h.ForReport {
			results = append(results, h.tunnelPorts()...)
			results = append(results, s.egress()...)
		}
		results = slices.Concat(results, h.uplinks(), h.plugins())
	}
	return append(results, dialServers(ctx, h.Servers)...)
}

// failedIf returns the status of something that is missing.
func failedIf(needed bool) Status {
	if needed {
		return Failed
	}
	return Warning
}

// checkVersion compares a version such as 5.10.0-32-amd64 with a minimum.
func checkVersion(check Check, product, version string, minMajor, minMinor int) Result {
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil {
		return Result{check, Unknown, fmt.Sprintf("%s has the version %q", product, version), ""}
	}
	if slices.Compare([]int{major, minor}, []int{minMajor, minMinor}) < 0 {
		return Result{check, Failed, fmt.Sprintf("%s %s is too old", product, version), fmt.Sprintf("install %d.%d or later", minMajor, minMinor)}
	}
	return Result{check, OK, product + " " + version, ""}
}
