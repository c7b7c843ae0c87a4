// Package localswitch runs Open vSwitch on a host that has none, and restarts it with its rules.
//
// The database is in the run directory. So it outlives this process, and a reboot leaves no ports of VMs that are gone.
package localswitch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"kvnet/internal/pause"
)

// Files in the run directory.
const (
	databaseFile = "kvnet-conf.db"
	backupFile   = "kvnet-conf.backup"
	versionFile  = "kvnet-version"
	socketFile   = "db.sock"
	savedFile    = "kvnet-rules.json"
)

// OtherSwitchFile records in the agent's state directory that the host has had another Open vSwitch. After a reboot
// that one may start later.
const OtherSwitchFile = "other-switch"

const pollInterval = 2 * time.Second

// Config holds the flags of `kvnet switch`.
type Config struct {
	RunDir string
	// StateDir is the agent's. A database of the host's own Open vSwitch is beside it.
	StateDir string
	// Output takes the logs of the daemons.
	Output io.Writer
	// Version is kvnet's.
	Version string
}

func (c Config) path(name string) string { return filepath.Join(c.RunDir, name) }

// Version returns the version of the `kvnet switch` that runs Open vSwitch in a directory, or "" if none does.
func Version(runDir string) string {
	c := Config{RunDir: runDir}
	if !exists(c.path(databaseFile)) {
		return ""
	}
	version, err := os.ReadFile(c.path(versionFile))
	if err != nil {
		return "v0.5.0" // the only release that writes none
	}
	return string(version)
}

// Run runs Open vSwitch until ctx ends or it cannot be started. While the host has another one, it only waits.
func Run(ctx context.Context, c Config, log *slog.Logger) error {
	if err := os.MkdirAll(c.RunDir, 0o755); err != nil {
		return fmt.Errorf("--ovs-run-dir: %w", err)
	}
	dir, err := os.Open(c.RunDir)
	if err != nil {
		return fmt.Errorf("--ovs-run-dir: %w", err)
	}
	defer dir.Close()
	for logged := ""; ; {
		reason := "another kvnet switch is running"
		if unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
			if reason = c.otherSwitch(); reason == "" {
				return (&daemons{Config: c, log: log}).supervise(ctx)
			}
		}
		if reason != logged {
			logged = reason
			log.Info("not starting Open vSwitch", "reason", reason)
		}
		if !pause.For(ctx, pollInterval) {
			return nil
		}
	}
}

// otherSwitch says how the host shows an Open vSwitch of somebody else; empty: it has none. Two would remove each
// other's ports from the kernel's datapath.
func (c Config) otherSwitch() string {
	marker, hostDatabase := filepath.Join(c.StateDir, OtherSwitchFile), filepath.Join(filepath.Dir(c.StateDir), "conf.db")
	_, noDatapath := netlink.LinkByName("ovs-system")
	var reason string
	switch {
	case responds(c.path(socketFile)):
		reason = "the host's ovsdb-server is running"
	case exists(c.path(databaseFile)):
		return ""
	case exists(hostDatabase):
		reason = "the host has the database " + hostDatabase
	case noDatapath == nil:
		reason = "another Open vSwitch has the kernel's datapath"
	case exists(marker):
		return "the host has had another Open vSwitch; if that is gone for good, delete " + marker
	default:
		return ""
	}
	if !exists(marker) {
		_ = os.WriteFile(marker, nil, 0o600) // fails until the agent has created its directory
	}
	return reason
}

func responds(socket string) bool {
	conn, err := net.DialTimeout("unix", socket, time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil || errors.Is(err, os.ErrPermission)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
