package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"kvnet/agent/duty"
	"kvnet/agent/host/ovs"
	"kvnet/agent/host/uplink"
	"kvnet/agent/localswitch"
	"kvnet/agent/statedir"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
	"kvnet/southbound/vswitch"
)

const cleanupTimeout = 2 * time.Minute

// Cleanup removes what kvnet has made on the host, and writes a line to out for each item.
// The tunnel filter and the state stay for as long as a bridge does.
func Cleanup(ctx context.Context, p Paths, out io.Writer) error {
	return newNode(Config{Paths: p}, slog.New(slog.DiscardHandler)).cleanup(ctx, out)
}

func (n *node) cleanup(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	dir := n.env.State
	if _, err := os.Stat(string(dir)); err == nil {
		unlock, err := dir.Lock()
		if err != nil {
			return err
		}
		defer unlock()
	}
	c := cleanup{db: n.env.Database, out: out}
	c.db.Connect(ctx)
	defer c.db.Close()
	if err := n.table.Cleanup(ctx, dir, func() error { return c.removeBridges(ctx) }, c.removed); err != nil {
		return err
	}
	if err := statedir.Remove(dir.Path(localswitch.OtherSwitchFile), c.removed); err != nil {
		return err
	}
	_ = syscall.Rmdir(string(dir)) // stays if it is a mount point or has files of others
	return nil
}

// cleanup removes what the servers and the CNI plugin have made, and so no duty owns.
type cleanup struct {
	db  *ovs.Database
	out io.Writer
}

func (c cleanup) removed(what string) { _, _ = fmt.Fprintln(c.out, "removed", what) }

func (c cleanup) removeBridges(ctx context.Context) error {
	db := c.db.Snapshot()
	if errors.Is(db.Err, ovs.ErrNotRunning) {
		_, _ = fmt.Fprintln(c.out, "skipped Open vSwitch:", db.Err)
		return nil
	}
	if db.Err != nil {
		return fmt.Errorf("clean up Open vSwitch: %w", db.Err)
	}
	if err := c.removePluginPorts(ctx, db.Tables); err != nil {
		return fmt.Errorf("remove the ports of the CNI plugin: %w", err)
	}
	// A bridge stays if the report says that the host has an address on it.
	host, err := uplink.ReadHost(uplink.SwitchOf(db.Tables))
	if err == nil {
		err = c.reportAddressed(ctx, host.Addressed())
	}
	if err != nil {
		return fmt.Errorf("find the bridges that have an address: %w", err)
	}
	names, err := vswitch.Cleanup(ctx, c.db.Remote())
	slices.Sort(names)
	for _, name := range names {
		c.removed("bridge " + name)
	}
	return errors.Join(err, c.reportAddressed(ctx, nil))
}

func (c cleanup) reportAddressed(ctx context.Context, names []string) error {
	db := c.db.Snapshot()
	if db.Err != nil {
		return db.Err
	}
	return c.db.Transact(ctx, duty.ReportOperations(db.Root, map[string]string{externalids.AgentAddressed: strings.Join(names, " ")})...)
}

// removePluginPorts removes the plugin's veth pairs and their ports.
func (c cleanup) removePluginPorts(ctx context.Context, tables *ovsdb.Tables) error {
	for port := range tables.All(ovs.TablePort) {
		if !port.HasExternalID(externalids.Configuration) {
			continue
		}
		name := ovsdb.Atom[string](port, "name")
		if link, err := netlink.LinkByName(name); err == nil && link.Type() == "veth" {
			if err := netlink.LinkDel(link); err != nil {
				return fmt.Errorf("delete %s: %w", name, err)
			}
		}
		if err := c.db.Transact(ctx, ovs.DeletePort(port)); err != nil {
			return err
		}
		c.removed("port " + name)
	}
	return nil
}
