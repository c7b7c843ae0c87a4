package localswitch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"kvnet/internal/externalids"
	"kvnet/internal/pause"
	"kvnet/southbound/ovsdb"
)

const (
	startTimeout = time.Minute
	// stopTimeout bounds the saving, and the exit of each daemon. Together they fit a pod's grace period.
	stopTimeout = 8 * time.Second
)

// daemons are ovsdb-server and ovs-vswitchd during one run.
type daemons struct {
	Config
	log     *slog.Logger
	exited  chan error
	replica *ovsdb.Replica
}

func (d *daemons) run(ctx context.Context) error {
	runtime.LockOSThread() // the daemons end with the thread that has started them
	defer runtime.UnlockOSThread()
	d.exited = make(chan error, 2)
	// A start is not cut short, because only a switch that has its rules can save them.
	starting, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()
	if err := d.prepareDatabase(starting); err != nil {
		return err
	}
	stopDatabase, err := d.start("ovsdb-server", d.path(databaseFile), "--remote=punix:"+d.path(socketFile),
		"--remote=db:Open_vSwitch,Open_vSwitch,manager_options", "--private-key=db:Open_vSwitch,SSL,private_key",
		"--certificate=db:Open_vSwitch,SSL,certificate", "--bootstrap-ca-cert=db:Open_vSwitch,SSL,ca_cert")
	if err != nil {
		return err
	}
	defer stopDatabase()
	session, err := d.connect(starting)
	if err != nil {
		return err
	}
	defer session.Close()
	stopSwitch, err := d.start("ovs-vswitchd", "unix:"+d.path(socketFile))
	if err != nil {
		return err
	}
	defer stopSwitch()
	if err := d.resume(starting, session); err != nil {
		return err
	}
	d.log.Info("Open vSwitch is running")
	select {
	case <-ctx.Done():
	case err = <-d.exited:
	}
	if len(d.bridges()) == 0 { // as after a cleanup
		return errors.Join(err, os.Remove(d.path(databaseFile)), os.RemoveAll(d.path("."+databaseFile+".~lock~")))
	}
	return errors.Join(err, d.save())
}

func (d *daemons) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "OVS_RUNDIR="+d.RunDir)
	// A terminal's Ctrl-C must not stop a daemon before its rules are saved.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	return cmd
}

func (d *daemons) tool(ctx context.Context, name string, args ...string) (string, error) {
	out, err := d.command(ctx, name, args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, text)
	}
	return text, nil
}

// start starts a daemon. After SIGTERM, ovs-vswitchd leaves the kernel's datapath with its cached flows.
func (d *daemons) start(name string, args ...string) (stop func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	cmd := d.command(ctx, name, append(args, "--pidfile", "-vconsole:info", "-vsyslog:off")...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = d.Output, d.Output, stopTimeout
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		cancel()
		return nil, err
	}
	const priority = -10                                                     // as ovs-ctl sets it
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, cmd.Process.Pid, priority) // it needs SYS_NICE, and works without
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = cmd.Wait() // the state says it
		d.exited <- fmt.Errorf("%s has ended: %s", name, cmd.ProcessState)
	}()
	return func() {
		cancel()
		<-done
	}, nil
}

// prepareDatabase creates the database, or converts that of another version of Open vSwitch.
func (d *daemons) prepareDatabase(ctx context.Context) error {
	file := d.path(databaseFile)
	if !exists(file) {
		_, err := d.tool(ctx, "ovsdb-tool", "create", file)
		return err
	}
	outdated, err := d.tool(ctx, "ovsdb-tool", "needs-conversion", file)
	if outdated == "yes" {
		_, err = d.tool(ctx, "ovsdb-tool", "convert", file)
	}
	return err
}

// connect waits for the database, and prepares it for a switch that gets its rules back before it handles packets.
func (d *daemons) connect(ctx context.Context) (*ovsdb.Session, error) {
	for !responds(d.path(socketFile)) {
		if len(d.exited) > 0 {
			return nil, <-d.exited
		}
		if !pause.For(ctx, 10*time.Millisecond) {
			return nil, errors.New("ovsdb-server does not open its socket")
		}
	}
	if _, err := d.tool(ctx, "ovs-vsctl", "--no-wait", "init", "--", "set", "open_vswitch", ".", "other_config:flow-restore-wait=true"); err != nil {
		return nil, err
	}
	session, err := ovsdb.Dial(ctx, ovsdb.Remote{Method: "unix", Address: d.path(socketFile)}, ovsdb.Config{})
	if err != nil {
		return nil, err
	}
	d.replica, err = session.Monitor(ctx, map[string][]string{"Bridge": {"name"}, "Interface": {"name", "ofport"}, "Controller": {"external_ids"}})
	if err == nil {
		_, err = session.Transact(ctx, d.serviceControllers()...)
	}
	if err != nil {
		session.Close()
		return nil, err
	}
	return session, nil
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
func (d *daemons) resume(ctx context.Context, session *ovsdb.Session) error {
	// ovs-vsctl returns when the switch has applied the change, and so has its bridges.
	if _, err := d.tool(ctx, "ovs-vsctl", "set", "open_vswitch", ".", fmt.Sprint("other_config:kvnet-started=", time.Now().UnixNano())); err != nil {
		return err
	}
	_, err := session.Transact(ctx, ovsdb.Comment("kvnet switch")) // brings the replica up to date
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
