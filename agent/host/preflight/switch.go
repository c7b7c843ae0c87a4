package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"kvnet/agent/host/ovs"
	"kvnet/agent/host/uplink"
	"kvnet/model"
	"kvnet/model/ovsbugs"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// ReadSwitch returns the state of Open vSwitch.
func ReadSwitch(ctx context.Context, db ovs.Snapshot, control ovs.Control) *Switch {
	s := &Switch{Tables: db.Tables, Root: db.Root, DatabaseErr: db.Err, Names: uplink.SwitchOf(db.Tables)}
	s.Version, s.VersionErr = control.Version(ctx)
	return s
}

// Unserved is the failure of a host whose Open vSwitch is missing or another CNI's.
type Unserved struct{ Result }

func (u Unserved) Unwrap() error { return u.Result }

// Usable returns db, or in its place the failed check that keeps the agent from using Open vSwitch. No other failure stops a task.
func Usable(db ovs.Snapshot) ovs.Snapshot {
	s := &Switch{Tables: db.Tables, Root: db.Root, DatabaseErr: db.Err}
	if errors.Is(db.Err, ovs.ErrNotRunning) {
		return ovs.Snapshot{Err: Unserved{s.database()}}
	}
	if db.Err != nil {
		return ovs.Snapshot{Err: s.database()}
	}
	if owner := s.Owner(); owner.Status == Failed {
		return ovs.Snapshot{Err: Unserved{owner}}
	}
	return db
}

// find returns the first row of a table that has a name, or nil.
func (s *Switch) find(table, name string) *ovsdb.Record {
	if s.Tables != nil {
		for row := range s.Tables.All(table) {
			if ovsdb.Atom[string](row, "name") == name {
				return row
			}
		}
	}
	return nil
}

// datapath returns the datapath type of br-int, or "" if there is no such bridge.
func (s *Switch) datapath() string {
	if bridge := s.find("Bridge", model.BridgeIntegration); bridge != nil {
		return cmp.Or(ovsdb.Atom[string](bridge, "datapath_type"), "system")
	}
	return ""
}

// tunnel returns kvnet's interface of a tunnel type. It is nil while no network has that type.
func (s *Switch) tunnel(kind string) *ovsdb.Record { return s.find("Interface", kind) }

// manager returns the manager that listens with TLS on a port, or nil.
func (s *Switch) manager(port uint16) *ovsdb.Record {
	if s.Tables != nil {
		for row := range s.Tables.All("Manager") {
			if strings.HasPrefix(ovsdb.Atom[string](row, "target")+":", fmt.Sprintf("pssl:%d:", port)) {
				return row
			}
		}
	}
	return nil
}

const startSwitch = "install and start Open vSwitch (openvswitch-switch or openvswitch), or correct --ovs-run-dir; " +
	"in Kubernetes, set the chart's openvswitch.enabled=true, or read the log of this node's kvnet-switch pod"

func (s *Switch) database() Result {
	switch err := s.DatabaseErr; {
	case err == nil:
		return Result{CheckDatabase, OK, "running", ""}
	case errors.Is(err, fs.ErrPermission):
		return Result{CheckDatabase, Failed, "Open vSwitch denies access: " + err.Error(), "run as root; in a container with DAC_OVERRIDE, and under SELinux as spc_t"}
	default:
		return Result{CheckDatabase, Failed, "Open vSwitch is not usable: " + err.Error(), startSwitch}
	}
}

func (s *Switch) vswitchd() Result {
	switch {
	case s.VersionErr == nil:
		return checkVersion(CheckSwitch, "Open vSwitch", s.Version, 3, 1)
	case s.DatabaseErr != nil:
		return Result{CheckSwitch, Unknown, "not checked without ovsdb-server", ""}
	case errors.Is(s.VersionErr, context.DeadlineExceeded):
		return Result{CheckSwitch, Failed, "ovs-vswitchd hangs or is overloaded", "restart it if that lasts; kvnet switch replaces a hung one after a minute"}
	}
	return Result{CheckSwitch, Failed, "the switch does not respond: " + s.VersionErr.Error(), "start ovs-vswitchd with --pidfile, as ovs-ctl does"}
}

// knownBugs warns of the known bugs of the datapath in use. It never fails, because a distribution may have backported a fix.
func (s *Switch) knownBugs() (results Results) {
	const updateSwitch = "give the chart's switch the current image (docs/reference/open-vswitch.md#restarting-a-switch), or install "
	affected := "Open vSwitch " + s.Version + " may be affected by "
	datapath := s.datapath()
	if ovsbugs.RefusedMeters(s.Version, datapath) {
		results = append(results, Result{CheckMeters, Warning,
			affected + "a bug: after a crash with more than 1,017 meters it refuses all, which ends bandwidth limits",
			updateSwitch + "3.3.7, 3.4.5, 3.5.3, 3.6.1 or a later release of these branches, or 3.7; see docs/reference/open-vswitch.md#known-bugs"})
	}
	if ovsbugs.VulnerableFTPHelper(s.Version, datapath) {
		results = append(results, Result{CheckFTPHelper, Warning,
			affected + "a bug: FTP traffic can corrupt its memory, so it gets no FTP helper unless the servers have --datapath-type=netdev",
			"use the kernel datapath, or install " + ovsbugs.UserspaceFixedIn + "; see docs/reference/open-vswitch.md#known-bugs"})
	}
	if ovsbugs.LeakedFragments(s.Version, datapath) {
		results = append(results, Result{CheckFragments, Warning,
			affected + "a bug: its userspace datapath can deliver one tenant's IP fragments to another tenant, so it drops them unless the servers have --datapath-type=netdev",
			"use the kernel datapath, " + updateSwitch + ovsbugs.UserspaceFixedIn + "; see docs/reference/open-vswitch.md#known-bugs"})
	}
	return results
}

// Owner fails if another CNI uses Open vSwitch. That would pick up the agent's TLS settings, and has
// conntrack zones with the same numbers.
func (s *Switch) Owner() Result {
	const found, remedy = "Open vSwitch belongs to another CNI and is left alone: ", "use a host with another pod network; if this is a leftover, run: "
	switch {
	case s.Root.HasExternalID(externalids.Cluster):
		return Result{CheckOwner, OK, "Open vSwitch is managed by kvnet", ""}
	case s.Root.HasExternalID("ovn-remote"):
		return Result{CheckOwner, Failed, found + "OVN has set external_ids:ovn-remote", remedy + "ovs-vsctl remove open_vswitch . external_ids ovn-remote"}
	case s.find("Interface", "antrea-gw0") != nil:
		return Result{CheckOwner, Failed, found + "Antrea has the port antrea-gw0", remedy + "ovs-vsctl del-port antrea-gw0"}
	}
	return Result{CheckOwner, OK, "neither OVN nor Antrea uses Open vSwitch", ""}
}

// ForeignTLS is the failure for somebody else's row of the table SSL. Open vSwitch has one set of files for all connections.
func ForeignTLS(row *ovsdb.Record) Result {
	return Result{CheckTLS, Failed, "Open vSwitch has the certificate " + ovsdb.Atom[string](row, "certificate") + " already",
		"if nothing else needs that, run: ovs-vsctl del-ssl"}
}

func (s *Switch) tlsFiles() Result {
	for row := range s.Tables.All("SSL") {
		if !row.HasExternalID(externalids.Agent) {
			return ForeignTLS(row)
		}
		for _, column := range []string{"private_key", "certificate", "ca_cert"} {
			file := ovsdb.Atom[string](row, column)
			if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
				return Result{CheckTLS, Warning, file + " is missing", "start the agent, which writes it"}
			}
		}
		return Result{CheckTLS, OK, "the agent's: " + ovsdb.Atom[string](row, "certificate"), ""}
	}
	return Result{CheckTLS, OK, "none set yet", ""}
}

// openFlow fails if no bridge is connected to any server. A single server that is down is not the host's fault.
func (h Host) openFlow() Result {
	causes := map[string]string{} // by target
	for c := range h.Switch.Tables.All("Controller") {
		if !c.HasExternalID(externalids.Cluster) {
			continue
		}
		if ovsdb.Atom[bool](c, "is_connected") {
			return Result{CheckOpenFlow, OK, "connected", ""}
		}
		if cause, ok := c.Key("status", "last_error"); ok {
			target := ovsdb.Atom[string](c, "target")
			causes[target] = max(causes[target], cause) // any, but always the same
		}
	}
	if len(causes) == 0 {
		return Result{CheckOpenFlow, Unknown, "no bridge has tried to connect yet", ""}
	}
	target := slices.Min(slices.Collect(maps.Keys(causes)))
	port := target[strings.LastIndex(target, ":")+1:]
	remedy := fmt.Sprintf("check that a server runs, and let the host reach TCP port %s of the servers", port)
	if h.mayEnforceSELinux() {
		remedy += "; under SELinux, run: semanage port -a -t openflow_port_t -p tcp " + port
	}
	return Result{CheckOpenFlow, Failed, fmt.Sprintf("Open vSwitch reaches no server by OpenFlow, such as %s: %s", target, causes[target]), remedy}
}

// mayEnforceSELinux reports whether SELinux is enabled, and not seen to be permissive. A container sees only its own label.
func (h Host) mayEnforceSELinux() bool {
	if mode := readText(h.Root, "sys/fs/selinux/enforce"); mode != "" {
		return mode == "1"
	}
	return strings.Contains(readText(h.Root, "proc/self/attr/current"), "_t:")
}
