package localswitch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"time"

	"kvnet/internal/pause"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

const (
	// startTimeout is a last resort. A start ends long before if a daemon exits or hangs.
	startTimeout = 30 * time.Minute
	// stopTimeout bounds the saving, and the exit of each daemon. Together they fit a pod's grace period.
	stopTimeout = 8 * time.Second
	// retryInterval is the pause before a daemon is started again, and between two backups of the database.
	retryInterval = time.Second
)

// daemons are ovsdb-server and ovs-vswitchd.
type daemons struct {
	Config
	log *slog.Logger

	database *process
	session  *ovsdb.Session
	replica  *ovsdb.Replica
}

// supervise runs the daemons until ctx ends or they cannot be started.
func (d *daemons) supervise(ctx context.Context) error {
	runtime.LockOSThread() // the daemons end with the thread that has started them
	defer runtime.UnlockOSThread()
	if err := d.writeFile(versionFile, []byte(d.Version)); err != nil {
		d.log.Warn("kvnet check will take this switch for an outdated one", "error", err)
	}
	defer d.remove(versionFile)
	if !exists(d.path(databaseFile)) { // somebody wants an empty one
		d.remove(backupFile)
	}
	for {
		if err := d.run(ctx); err != nil || !pause.For(ctx, retryInterval) {
			return err
		}
	}
}

func (d *daemons) remove(names ...string) {
	for _, name := range names {
		if err := os.RemoveAll(d.path(name)); err != nil {
			d.log.Warn("cannot remove a file", "error", err)
		}
	}
}

// run runs one ovs-vswitchd, until it or ctx ends.
func (d *daemons) run(ctx context.Context) error {
	// A start is not cut short, because only a switch that has its rules can save them.
	starting, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()
	defer d.stopDatabase()
	if err := d.startDatabase(starting); err != nil {
		return err
	}
	defer context.AfterFunc(d.database.life, cancel)()
	pin, unpin := d.portPins()
	if err := d.holdPackets(starting, pin); err != nil {
		return err
	}
	vswitchd, err := d.start("ovs-vswitchd", "unix:"+d.path(socketFile))
	if err != nil {
		return err
	}
	defer vswitchd.stop()
	defer context.AfterFunc(vswitchd.life, cancel)()
	if err := d.resume(starting, unpin); err != nil {
		return errors.Join(context.Cause(d.database.life), context.Cause(vswitchd.life), err)
	}
	d.log.Info("Open vSwitch is running")

	running, end := context.WithCancel(ctx)
	defer end()
	defer context.AfterFunc(vswitchd.life, end)()
	d.maintainDatabase(running)
	switch {
	case ctx.Err() == nil:
		d.log.Warn("starting Open vSwitch again; its rules will come from the leader", "reason", context.Cause(vswitchd.life))
		return nil
	case len(d.bridges()) == 0: // as after a cleanup
		d.remove(databaseFile, "."+databaseFile+".~lock~", backupFile)
		return nil
	}
	return d.save()
}

// holdPackets prepares the database for a switch that gets its rules back before it handles packets.
func (d *daemons) holdPackets(ctx context.Context, pin []ovsdb.Operation) error {
	if _, err := d.tool(ctx, "ovs-vsctl", "--no-wait", "set", "open_vswitch", ".", "other_config:flow-restore-wait=true"); err != nil {
		return err
	}
	_, err := d.session.Transact(ctx, append(d.serviceControllers(), pin...)...)
	return err
}

// portPins returns what requests the present OpenFlow numbers of all ports, and what undoes that. A starting switch would
// otherwise give a new port the number of one that it has yet to add.
func (d *daemons) portPins() (pin, unpin []ovsdb.Operation) {
	const (
		request   = "ofport_request"
		maxNumber = 0xfeff // a bridge's own port is above it
	)
	for i := range d.replica.Tables().All("Interface") {
		if number := ovsdb.Atom[int64](i, "ofport"); number > 0 && number <= maxNumber && ovsdb.Atom[int64](i, request) == 0 {
			pin = append(pin, ovsdb.Update("Interface", ovsdb.Row{request: ovsdb.Of(number)}, ovsdb.IsRow(i.ID)))
			unpin = append(unpin, ovsdb.Update("Interface", ovsdb.Row{request: ovsdb.Set{}}, ovsdb.IsRow(i.ID)))
		}
	}
	return pin, unpin
}

// serviceControllers converts kvnet's controllers. A bridge drops its rules when it gets a primary
// controller, which it does only after they have been restored.
func (d *daemons) serviceControllers() []ovsdb.Operation {
	ops := []ovsdb.Operation{ovsdb.Comment("kvnet switch")}
	for c := range d.replica.Tables().All("Controller") {
		if c.HasExternalID(externalids.Cluster) {
			ops = append(ops, ovsdb.Update("Controller", ovsdb.Row{"type": ovsdb.Of("service")}, ovsdb.IsRow(c.ID)))
		}
	}
	return ops
}

// resume restores the saved rules, and lets the switch handle packets. What is not restored comes from the leader.
func (d *daemons) resume(ctx context.Context, unpin []ovsdb.Operation) error {
	// ovs-vsctl returns when the switch has applied the change, and so has its bridges.
	if _, err := d.tool(ctx, "ovs-vsctl", "set", "open_vswitch", ".", fmt.Sprint("other_config:kvnet-started=", time.Now().UnixNano())); err != nil {
		return err
	}
	_, err := d.session.Transact(ctx, append(unpin, ovsdb.Comment("kvnet switch"))...) // also brings the replica up to date
	if err == nil {
		err = d.restore(ctx)
	}
	if err != nil {
		d.log.Warn("some rules are missing until the leader installs them", "error", err)
	}
	_, err = d.tool(ctx, "ovs-vsctl", "remove", "open_vswitch", ".", "other_config", "flow-restore-wait", "kvnet-started")
	return err
}

func (d *daemons) bridges() (names []string) {
	for b := range d.replica.Tables().All("Bridge") {
		names = append(names, ovsdb.Atom[string](b, "name"))
	}
	slices.Sort(names)
	return names
}
