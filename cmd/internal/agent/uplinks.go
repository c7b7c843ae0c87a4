package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/preflight"
	"kvnet/cmd/internal/host/uplink"
	"kvnet/internal/externalids"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/southbound/ovsdb"
)

// uplinkKeys are the keys of the host report that maintainUplinks writes.
var uplinkKeys = []string{externalids.AgentUplinks, externalids.AgentAddressed, externalids.AgentMACs, externalids.AgentEgressFault}

// maintainUplinks prepares and reports the uplinks until ctx ends. It does not wait for the other
// tasks, because a gateway's failover waits for its report of a lost carrier.
func (a *agent) maintainUplinks(ctx context.Context) {
	db := database{runDir: a.c.OVSRunDir}
	defer db.close()
	for {
		started := time.Now()
		if err := a.checkUplinks(ctx, &db); ctx.Err() == nil {
			a.status.record(taskUplinks, err)
		}
		// Each pod that starts is a change, and a check reads all interfaces.
		pause.For(ctx, min(4*time.Since(started), time.Second))
		var databaseChanged <-chan struct{}
		if db.session != nil {
			databaseChanged = db.replica.Changed()
		}
		select {
		case <-ctx.Done():
			return
		case <-a.uplinksChanged:
		case <-databaseChanged:
		case <-time.After(checkInterval):
		}
	}
}

// watchLinks wakes maintainUplinks when an interface or an address changes, until ctx ends.
func (a *agent) watchLinks(ctx context.Context) error {
	socket, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, socket.Close)()
	for {
		switch _, _, err := socket.Receive(); {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the socket was closed for this
		case err != nil && !errors.Is(err, unix.ENOBUFS): // lost events are a change too
			return err
		}
		pause.Wake(a.uplinksChanged)
	}
}

func (a *agent) checkUplinks(ctx context.Context, db *database) error {
	s := a.settings.Load()
	if s == nil {
		return nil
	}
	a.status.record(taskEgress, a.maintainEgress(s))
	tables, root, err := db.read(ctx)
	if err != nil || (&preflight.Switch{Tables: tables, Root: root}).Owner().Status == preflight.Failed {
		return nil //nolint:nilerr // the preflight checks report it
	}
	host, err := uplink.ReadHost(switchOf(tables))
	if err != nil {
		return err
	}
	reports, prepareErr := host.Prepare(s.Uplinks)
	report := map[string]string{}
	if s.ManagementIP.IsValid() {
		report[externalids.AgentUplinks], report[externalids.AgentAddressed] = reports.Encode(), strings.Join(host.Addressed(), " ")
		report[externalids.AgentMACs] = strings.Join(host.MACs(s.Uplinks, s.ManagementIP, s.DataIP), " ")
		report[externalids.AgentEgressFault] = a.egressReport(root)
	}
	if ops := append(keyOperations(root, uplinkKeys, report), a.rescueOperations(tables, host, s)...); len(ops) > 0 {
		_, err = db.session.Transact(ctx, ops...)
	}
	return errors.Join(prepareErr, err)
}

// egressReport keeps the last agent's fault until the first probe, so that a restart attracts no router.
func (a *agent) egressReport(root *ovsdb.Record) string {
	switch fault := a.egressFault.Load(); {
	case fault == nil:
		previous, _ := root.Key(externalIDs, externalids.AgentEgressFault)
		return previous
	case fault.IsZero():
		return ""
	default:
		return fault.Cause + "\n" + fault.Remedy
	}
}

// rescueOperations take an uplink out of its bridge if the management address has come to it, as
// when NICs swap their names. The leader cannot, because it no longer reaches the host.
func (a *agent) rescueOperations(tables *ovsdb.Tables, host *uplink.Host, s *agentapi.Settings) (ops []ovsdb.Operation) {
	for _, name := range s.Uplinks {
		if !host.CutsOff(name, s.ManagementIP) {
			continue
		}
		for port := range tables.All(tablePort) {
			if ovsdb.Atom[string](port, "name") == name && port.HasExternalID(keyCluster) && !port.HasExternalID(externalids.Adopted) {
				a.log.Warn("detaching an uplink that has the management address", "uplink", name)
				ops = append(ops, ovsdb.Mutate(tableBridge, []ovsdb.Mutation{{Column: "ports", Mutator: "delete", Value: ovsdb.Of(port.ID)}}))
			}
		}
	}
	return ops
}

// keyOperations makes some keys of the root row as they are in values. An empty value is no key.
func keyOperations(root *ovsdb.Record, keys []string, values map[string]string) (ops []ovsdb.Operation) {
	for _, key := range keys {
		if current, _ := root.Key(externalIDs, key); current == values[key] {
			continue
		}
		ops = append(ops, mutateRoot(externalIDs, "delete", ovsdb.Of(key)))
		if values[key] != "" {
			ops = append(ops, mutateRoot(externalIDs, "insert", ovsdb.StringMap(map[string]string{key: values[key]})))
		}
	}
	return ops
}

// switchOf returns what the inspection of uplinks needs of the database. tables may be nil.
func switchOf(tables *ovsdb.Tables) (s uplink.Switch) {
	if tables == nil {
		return s
	}
	for b := range tables.All(tableBridge) {
		name, kind := ovsdb.Atom[string](b, "name"), ovsdb.Atom[string](b, "datapath_type")
		s.Bridges = append(s.Bridges, name)
		s.Kernel = s.Kernel || name == model.BridgeIntegration && (kind == "" || kind == "system")
	}
	for i := range tables.All(tableInterface) {
		name := ovsdb.Atom[string](i, "name")
		s.Interfaces = append(s.Interfaces, name)
		if ovsdb.Atom[string](i, "type") == "internal" {
			s.Internal = append(s.Internal, name)
		}
	}
	return s
}

// withAddresses runs a function while the report says on which bridges the host has an address, so
// that these stay. It leaves none of uplinkKeys.
func withAddresses(ctx context.Context, db *database, f func() error) error {
	write := func(report map[string]string) error {
		_, root, err := db.read(ctx)
		if err != nil {
			return err
		}
		if ops := keyOperations(root, uplinkKeys, report); len(ops) > 0 {
			_, err = db.session.Transact(ctx, ops...)
		}
		return err
	}
	tables, _, err := db.read(ctx)
	if err != nil {
		return err
	}
	host, err := uplink.ReadHost(switchOf(tables))
	if err == nil {
		err = write(map[string]string{externalids.AgentAddressed: strings.Join(host.Addressed(), " ")})
	}
	if err != nil {
		return fmt.Errorf("find the bridges that have an address: %w", err)
	}
	return errors.Join(f(), write(nil))
}
