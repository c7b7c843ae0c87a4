package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"kvnet/cmd/internal/host/conntrack"
	"kvnet/cmd/internal/host/firewall"
	"kvnet/cmd/internal/host/uplink"
	"kvnet/cmd/internal/localswitch"
	"kvnet/internal/agent/filter"
	"kvnet/internal/externalids"
	"kvnet/model"
	"kvnet/southbound/ovsdb"
	"kvnet/southbound/vswitch"
)

const cleanupTimeout = 2 * time.Minute

// Cleanup removes what kvnet has made on the host, and writes a line to out for each item.
// The tunnel filter and the state stay for as long as a bridge does.
func Cleanup(ctx context.Context, p Paths, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	c := cleanup{Paths: p, state: stateDir(p.StateDir), out: out}
	if _, err := os.Stat(p.StateDir); err == nil {
		unlock, err := c.state.lock()
		if err != nil {
			return err
		}
		defer unlock()
	}
	if p.CNIBinDir != "" {
		if err := c.removeFile(filepath.Join(p.CNIBinDir, pluginName)); err != nil {
			return err
		}
	}
	if err := c.cleanOVS(ctx); err != nil {
		return err
	}
	if err := c.removeVeths(); err != nil {
		return err
	}
	for _, item := range []struct {
		what   string
		remove func() (bool, error)
	}{
		{"bridge " + model.NodeEgress, uplink.RemoveEgress},
		{"the accept rules in the host's firewall", firewall.Close},
		{"the nftables table inet " + filter.EgressName, filter.RemoveEgress},
		{"the tunnel filter", filter.Remove},
	} {
		switch removed, err := item.remove(); {
		case removed:
			c.removed(item.what)
		case err != nil && !errors.Is(err, syscall.EPROTONOSUPPORT) && !errors.Is(err, syscall.EINVAL): // no nftables
			return err
		}
	}
	for _, name := range []string{keyPairFile, serverCAFile, settingsFile, zonesFile, namesFile, localswitch.OtherSwitchFile} {
		if err := c.removeFile(c.state.path(name)); err != nil {
			return err
		}
	}
	_ = syscall.Rmdir(p.StateDir) // stays if it is a mount point or has files of others
	return nil
}

type cleanup struct {
	Paths
	state stateDir
	out   io.Writer
}

func (c cleanup) removed(what string) { _, _ = fmt.Fprintln(c.out, "removed", what) }

func (c cleanup) removeFile(path string) error {
	removeTempFiles(path)
	err := os.Remove(path)
	if err == nil {
		c.removed(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (c cleanup) cleanOVS(ctx context.Context) error {
	db := database{runDir: c.OVSRunDir}
	defer db.close()
	tables, root, err := db.read(ctx)
	if errors.Is(err, errNoOVS) {
		// Only an agent that has been a node's has written this file.
		if _, statErr := os.Stat(c.state.path(zonesFile)); statErr != nil {
			_, _ = fmt.Fprintln(c.out, "skipped Open vSwitch:", err)
			return nil
		}
		return fmt.Errorf("clean up Open vSwitch: %w; start it, and clean up again", err)
	}
	if err != nil {
		return fmt.Errorf("clean up Open vSwitch: %w", err)
	}
	// The limits go first: the datapath disappears with its last bridge.
	if err := c.removeLimits(ctx); err != nil {
		return err
	}
	// The listener goes before the bridges, or a server that still runs would restore them.
	ops := slices.Concat(managerOperations(tables, ""), reportOperations(root, nil))
	for row := range tables.All(tableSSL) {
		if row.HasExternalID(keyAgent) {
			ops = append(ops, mutateRoot("ssl", "delete", ovsdb.Of(row.ID)))
		}
	}
	if len(ops) > 0 {
		if _, err := db.session.Transact(ctx, ops...); err != nil {
			return fmt.Errorf("remove the agent's settings from OVSDB: %w", err)
		}
		c.removed("the OVSDB listener, TLS settings and host report")
	}
	if err := c.removePluginPorts(ctx, db.session); err != nil {
		return fmt.Errorf("remove the ports of the CNI plugin: %w", err)
	}
	return withAddresses(ctx, &db, func() error {
		bridges, err := vswitch.Cleanup(ctx, db.remote())
		slices.Sort(bridges)
		for _, name := range bridges {
			c.removed("bridge " + name)
		}
		return err
	})
}

func (c cleanup) removeVeths() error {
	host, err := uplink.ReadHost(uplink.Switch{})
	if err != nil {
		return err
	}
	names, err := host.RemoveVeths(nil)
	for _, name := range names {
		c.removed("the veth pair " + name)
	}
	if err != nil {
		return err
	}
	removed, err := uplink.RemoveTable()
	if removed {
		c.removed("the nftables table bridge kvnet")
	}
	return err
}

func (c cleanup) removeLimits(ctx context.Context) error {
	var zones []uint16
	if err := c.state.readJSON(zonesFile, &zones); err != nil || len(zones) == 0 {
		return err
	}
	vswitchd := conntrack.Switch{RunDir: c.OVSRunDir}
	datapaths, err := vswitchd.Datapaths(ctx)
	if err != nil {
		return err
	}
	for _, datapath := range datapaths {
		if err := vswitchd.DeleteLimits(ctx, datapath, zones); err != nil {
			return err
		}
		c.removed("the conntrack limits in " + datapath)
	}
	return nil
}

// removePluginPorts removes the plugin's veth pairs and their ports.
func (c cleanup) removePluginPorts(ctx context.Context, session *ovsdb.Session) error {
	replica, err := session.Monitor(ctx, map[string][]string{"Port": {"name", externalIDs}})
	if err != nil {
		return err
	}
	for port := range replica.Tables().All("Port") {
		if !port.HasExternalID(externalids.Configuration) {
			continue
		}
		name := ovsdb.Atom[string](port, "name")
		if link, err := netlink.LinkByName(name); err == nil && link.Type() == "veth" {
			if err := netlink.LinkDel(link); err != nil {
				return fmt.Errorf("delete %s: %w", name, err)
			}
		}
		if _, err := session.Transact(ctx, ovsdb.Mutate("Bridge", []ovsdb.Mutation{{Column: "ports", Mutator: "delete", Value: ovsdb.Of(port.ID)}})); err != nil {
			return err
		}
		c.removed("port " + name)
	}
	return nil
}
