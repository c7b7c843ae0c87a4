package localswitch

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
)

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

// process is a daemon.
type process struct {
	// life ends with the daemon, and its cause says how.
	life      context.Context
	terminate context.CancelFunc
	watchers  sync.WaitGroup
}

// start starts a daemon, which is killed if it hangs. After SIGTERM, ovs-vswitchd leaves the kernel's datapath with its cached flows.
func (d *daemons) start(name string, args ...string) (*process, error) {
	ctx, terminate := context.WithCancel(context.Background())
	cmd := d.command(ctx, name, append(args, "--pidfile", "-vconsole:info", "-vsyslog:off")...)
	cmd.Stdout = d.Output
	cmd.Stderr = d.Output
	cmd.WaitDelay = stopTimeout
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		terminate()
		return nil, err
	}
	const priority = -10                                                     // as ovs-ctl sets it
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, cmd.Process.Pid, priority) // it needs SYS_NICE, and works without
	life, ended := context.WithCancelCause(context.Background())
	p := &process{life: life, terminate: terminate}
	p.watchers.Go(func() {
		_ = cmd.Wait() // the state says it
		ended(fmt.Errorf("%s has ended: %s", name, cmd.ProcessState))
	})
	p.watchers.Go(func() {
		if d.awaitHang(life, name, cmd.Process.Pid) {
			d.log.Warn("killing a daemon that neither responds nor makes progress", "daemon", name)
			_ = cmd.Process.Kill() // it may have ended just now
		}
	})
	return p, nil
}

func (p *process) stop() {
	p.terminate()
	p.watchers.Wait()
}
