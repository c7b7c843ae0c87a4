package ovs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	hostovs "kvnet/agent/host/ovs"
	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
)

// schema is where Debian's openvswitch-switch keeps the database schema.
const schema = "/usr/share/openvswitch/vswitch.ovsschema"

// DatapathVariable is the name of the environment variable that has all bridges forward
// in the kernel ("system"). Otherwise they do in ovs-vswitchd ("netdev").
const DatapathVariable = "OVS_DATAPATH"

func datapath() string { return cmp.Or(os.Getenv(DatapathVariable), "netdev") }

// InKernel reports whether bridges forward in the kernel.
func InKernel() bool { return testenv.KernelDatapath.Holds() }

// commandTimeout bounds each call of a tool of Open vSwitch.
var commandTimeout = Patience(time.Minute)

// vsctlTimeout has ovs-vsctl give up by itself, with a reason.
var vsctlTimeout = fmt.Sprintf("--timeout=%d", int(Patience(50*time.Second).Seconds()))

// Instance is a running Open vSwitch.
type Instance struct {
	NS  *netns.NS
	Dir string // sockets, database and logs
	// StaticRoutes makes ovs-vswitchd ignore the host's routes, from its next start on.
	StaticRoutes bool

	database *process
	vswitchd *process
}

// Start makes a new database in dir and runs Open vSwitch in ns. The path of dir
// has to be short: sockets lie in it.
func Start(ctx context.Context, ns *netns.NS, dir string) (*Instance, error) {
	i := &Instance{NS: ns, Dir: dir}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make folder of Open vSwitch: %w", err)
	}
	if err := i.tool(ctx, "ovsdb-tool", "create", i.path("conf.db"), schema); err != nil {
		return nil, err
	}
	if err := i.StartDatabase(ctx); err != nil {
		return nil, errors.Join(err, i.Stop())
	}
	if err := i.Vsctl(ctx, "--no-wait", "init"); err != nil {
		return nil, errors.Join(err, i.Stop())
	}
	if err := i.StartSwitch(ctx); err != nil {
		return nil, errors.Join(err, i.Stop())
	}
	return i, nil
}

// StartDatabase runs the database server, again after KillDatabase. As on Debian, it
// also listens where the database itself says (ovs-vsctl set-manager).
func (i *Instance) StartDatabase(ctx context.Context) error {
	var err error
	if i.database, err = i.spawn("ovsdb-server", i.path("conf.db"),
		"--remote=punix:"+i.path("db.sock"), "--remote=db:Open_vSwitch,Open_vSwitch,manager_options",
		"--private-key=db:Open_vSwitch,SSL,private_key", "--certificate=db:Open_vSwitch,SSL,certificate", "--ca-cert=db:Open_vSwitch,SSL,ca_cert",
		"--unixctl="+i.path("ovsdb.ctl"), "--log-file="+i.path("ovsdb.log")); err != nil {
		return err
	}
	return i.waitFor(ctx, i.database, "db.sock")
}

// KillDatabase ends the database server at once. What it holds stays in its file.
func (i *Instance) KillDatabase() error { return i.database.kill() }

// StartSwitch runs ovs-vswitchd on the instance's database, again after
// KillSwitch.
func (i *Instance) StartSwitch(ctx context.Context) error {
	args := []string{"unix:" + i.path("db.sock"), "--unixctl=" + i.path("vswitchd.ctl"), "--log-file=" + i.path("vswitchd.log"), "--pidfile=" + i.path("ovs-vswitchd.pid")}
	if !InKernel() {
		args = append(args, "--disable-system")
	}
	if i.StaticRoutes {
		args = append(args, "--disable-system-route")
	}
	var err error
	if i.vswitchd, err = i.spawn("ovs-vswitchd", args...); err != nil {
		return err
	}
	if err := i.waitFor(ctx, i.vswitchd, "vswitchd.ctl"); err != nil {
		return err
	}
	// The agent finds the control socket as ovs-appctl does by default.
	pid, err := os.ReadFile(i.path("ovs-vswitchd.pid"))
	if err != nil {
		return err
	}
	return os.Symlink("vswitchd.ctl", i.path("ovs-vswitchd."+strings.TrimSpace(string(pid))+".ctl"))
}

// KillSwitch ends ovs-vswitchd at once. Its rules are gone with it.
func (i *Instance) KillSwitch() error { return i.vswitchd.kill() }

// PauseSwitch stops ovs-vswitchd as by SIGSTOP until ResumeSwitch.
func (i *Instance) PauseSwitch() error { return i.vswitchd.signal(syscall.SIGSTOP) }

// ResumeSwitch lets a paused ovs-vswitchd go on.
func (i *Instance) ResumeSwitch() error { return i.vswitchd.signal(syscall.SIGCONT) }

// SwitchTime is the processor time that ovs-vswitchd has had.
func (i *Instance) SwitchTime() (time.Duration, error) { return i.vswitchd.processorTime() }

// RevalidateOften shortens WaitRevalidated from at most 500 ms to 100 ms.
func (i *Instance) RevalidateOften(ctx context.Context) error {
	return i.Vsctl(ctx, "set", "Open_vSwitch", ".", "other_config:max-revalidator=100")
}

// WaitRevalidated waits until the switch has checked its cached flows against the OpenFlow tables.
func (i *Instance) WaitRevalidated(ctx context.Context) error {
	_, err := i.control().Call(ctx, "revalidator/wait")
	return err
}

// Stop ends all processes of the instance. It reports one that has crashed, with the end of its log.
func (i *Instance) Stop() error {
	return errors.Join(i.vswitchd.kill(), i.database.kill())
}

// Vsctl runs ovs-vsctl and waits until ovs-vswitchd has done what it says.
func (i *Instance) Vsctl(ctx context.Context, args ...string) error {
	return i.tool(ctx, "ovs-vsctl", append([]string{vsctlTimeout, "--db=unix:" + i.path("db.sock")}, args...)...)
}

// Get reads one column of a row, as ovs-vsctl prints it.
func (i *Instance) Get(ctx context.Context, table, record, column string) (string, error) {
	out, err := i.output(ctx, "ovs-vsctl", vsctlTimeout, "--db=unix:"+i.path("db.sock"), "get", table, record, column)
	return strings.TrimSpace(out), err
}

// Appctl runs ovs-appctl on ovs-vswitchd.
func (i *Instance) Appctl(ctx context.Context, args ...string) (string, error) {
	return i.output(ctx, "ovs-appctl", append([]string{"-t", i.path("vswitchd.ctl")}, args...)...)
}

// control is for the short commands that tests repeat so often that starting ovs-appctl would be much of their time.
func (i *Instance) control() hostovs.Control { return hostovs.Control{RunDir: i.Dir} }

// Ofctl runs ovs-ofctl with OpenFlow 1.3; command comes first, bridge second,
// as in "dump-flows br-int".
func (i *Instance) Ofctl(ctx context.Context, options []string, command, bridge string, args ...string) (string, error) {
	all := append([]string{"-O", "OpenFlow13"}, options...)
	all = append(all, command, "unix:"+i.path(bridge+".mgmt"))
	return i.output(ctx, "ovs-ofctl", append(all, args...)...)
}

// Shell runs a script in the instance's namespace, where the tools of Open vSwitch use this instance. It
// ends at the first command that fails.
func (i *Instance) Shell(ctx context.Context, script string) (string, error) {
	return i.output(ctx, "ip", "netns", "exec", i.NS.Name, "bash", "-euc", script)
}

func (i *Instance) path(name string) string { return filepath.Join(i.Dir, name) }

func (i *Instance) environment() []string {
	return append(os.Environ(), "OVS_RUNDIR="+i.Dir, "OVS_LOGDIR="+i.Dir, "OVS_DBDIR="+i.Dir)
}

func (i *Instance) tool(ctx context.Context, name string, args ...string) error {
	_, err := i.output(ctx, name, args...)
	return err
}

func (i *Instance) output(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = i.environment()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

func (i *Instance) spawn(name string, args ...string) (*process, error) {
	// The command outlives every context of a call: Stop ends it.
	// The priority is the one that ovs-ctl gives. A switch that has to wait for a CPU drops packets
	// and misses the server's liveness timeout.
	cmd := i.NS.Command(context.Background(), "nice", append([]string{"-n", "-10", name}, args...)...)
	cmd.Env = i.environment()
	return startProcess(cmd, name, i.path(name+".out"))
}

// waitFor waits until p has made its socket and answers on it.
func (i *Instance) waitFor(ctx context.Context, p *process, socket string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		// The socket is there a moment before anybody listens on it.
		if conn, err := net.Dial("unix", i.path(socket)); err == nil {
			_ = conn.Close()
			return nil
		}
		select {
		case <-p.done:
			return fmt.Errorf("%s ended at once: %s", p.name, p.outputTail())
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w", p.name, ctx.Err())
		case <-tick.C:
		}
	}
}
