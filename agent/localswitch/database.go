package localswitch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/google/renameio/v2"

	"kvnet/internal/pause"
	"kvnet/southbound/ovsdb"
)

// monitored are the columns that this package reads, and those whose change is worth a new backup.
var monitored = map[string][]string{
	"Open_vSwitch": {"external_ids", "manager_options", "ssl"},
	"Bridge":       {"name"},
	"Interface":    {"name", "ofport", "ofport_request", "options", "external_ids"},
	"Controller":   {"external_ids"},
}

// startDatabase starts ovsdb-server unless it runs, and connects to it.
func (d *daemons) startDatabase(ctx context.Context) (err error) {
	if d.database == nil || d.database.life.Err() != nil {
		d.stopDatabase()
		if err := d.prepareDatabase(ctx); err != nil {
			return err
		}
		d.database, err = d.start("ovsdb-server", d.path(databaseFile), "--remote=punix:"+d.path(socketFile),
			"--remote=db:Open_vSwitch,Open_vSwitch,manager_options", "--private-key=db:Open_vSwitch,SSL,private_key",
			"--certificate=db:Open_vSwitch,SSL,certificate", "--bootstrap-ca-cert=db:Open_vSwitch,SSL,ca_cert")
		if err != nil {
			return err
		}
	}
	for !responds(d.path(socketFile)) {
		if err := context.Cause(d.database.life); err != nil {
			return err
		}
		if !pause.For(ctx, 10*time.Millisecond) {
			return errors.New("ovsdb-server does not open its socket")
		}
	}
	if _, err := d.tool(ctx, "ovs-vsctl", "--no-wait", "init"); err != nil {
		return err
	}
	session, err := ovsdb.Dial(ctx, ovsdb.Remote{Method: "unix", Address: d.path(socketFile)}, ovsdb.Config{})
	if err != nil {
		return err
	}
	replica, err := session.Monitor(ctx, monitored)
	if err != nil {
		session.Close()
		return err
	}
	d.session = session
	d.replica = replica
	return nil
}

func (d *daemons) stopDatabase() {
	if d.session != nil {
		d.session.Close()
	}
	if d.database != nil {
		d.database.stop()
	}
}

// maintainDatabase keeps ovsdb-server running, and its backup current, until ctx ends. ovs-vswitchd keeps its rules without it.
func (d *daemons) maintainDatabase(ctx context.Context) {
	for ok := true; ok; ok = pause.For(ctx, retryInterval) {
		if err := d.checkDatabase(ctx); err != nil {
			if ctx.Err() == nil {
				d.log.Warn("cannot maintain the database; retrying", "error", err)
			}
			continue
		}
		select {
		case <-ctx.Done():
		case <-d.replica.Changed():
		case <-d.session.Done():
			// ovs-vswitchd sets up no new flows meanwhile, so this cannot wait.
			pause.For(d.database.life, retryInterval)
			_ = d.checkDatabase(ctx) // the next turn repeats it
		}
	}
}

func (d *daemons) checkDatabase(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := d.session.Err(); err != nil {
		d.log.Warn("lost the database", "reason", cmp.Or(context.Cause(d.database.life), err))
		d.session.Close()
		if err := d.startDatabase(ctx); err != nil {
			return err
		}
		d.log.Info("the database is back")
	}
	backup, err := d.command(ctx, "ovsdb-client", "backup", "unix:"+d.path(socketFile)).Output()
	if err != nil {
		return fmt.Errorf("ovsdb-client backup: %w", err)
	}
	return d.writeFile(backupFile, backup)
}

func (d *daemons) writeFile(name string, content []byte) error {
	return renameio.WriteFile(d.path(name), content, 0o600, renameio.WithTempDir(d.RunDir))
}

// prepareDatabase provides a readable database, and converts that of another version of Open vSwitch.
func (d *daemons) prepareDatabase(ctx context.Context) error {
	file := d.path(databaseFile)
	if d.unreadable(ctx, file) {
		if err := d.replaceDatabase(ctx); err != nil {
			return err
		}
	}
	outdated, err := d.tool(ctx, "ovsdb-tool", "needs-conversion", file)
	if outdated == "yes" {
		_, err = d.tool(ctx, "ovsdb-tool", "convert", file)
	}
	return err
}

// unreadable checks all records, because ovsdb-server would silently drop those after a damaged one.
func (d *daemons) unreadable(ctx context.Context, file string) bool {
	return d.refuses(ctx, "db-name", file) || d.refuses(ctx, "show-log", file)
}

// refuses is false for a tool that could not run, which says nothing about the file.
func (d *daemons) refuses(ctx context.Context, command, file string) bool {
	exit, ok := errors.AsType[*exec.ExitError](d.command(ctx, "ovsdb-tool", command, file).Run())
	return ok && exit.ExitCode() == 1
}

// replaceDatabase prefers the backup, and then the readable records. The leader restores all else, but not the ports of running VMs.
func (d *daemons) replaceDatabase(ctx context.Context) error {
	file := d.path(databaseFile)
	if backup, err := os.ReadFile(d.path(backupFile)); err == nil && !d.unreadable(ctx, d.path(backupFile)) {
		d.log.Warn("the database is damaged; restoring its backup")
		return d.writeFile(databaseFile, backup)
	}
	if !d.refuses(ctx, "db-name", file) {
		return nil
	}
	if exists(file) {
		d.log.Warn("the database is damaged and has no backup; starting with an empty one")
	}
	// The file is replaced in one step, because it tells the next start that the kernel's datapath is this switch's.
	const fresh = databaseFile + ".new"
	d.remove(fresh)
	defer d.remove(fresh, "."+fresh+".~lock~")
	if _, err := d.tool(ctx, "ovsdb-tool", "create", d.path(fresh)); err != nil {
		return err
	}
	return os.Rename(d.path(fresh), file)
}
