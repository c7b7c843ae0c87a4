package ovs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"kvnet/integration/netns"
)

// process is a child with its output in a file.
type process struct {
	name   string
	cmd    *exec.Cmd
	output string
	done   chan struct{}
}

func startProcess(cmd *exec.Cmd, name, output string) (*process, error) {
	f, err := os.OpenFile(output, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, fmt.Errorf("make output file of %s: %w", name, err)
	}
	defer func() { _ = f.Close() }()
	cmd.Stdout, cmd.Stderr = f, f
	if err := netns.Spawn(cmd); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	p := &process{name: name, cmd: cmd, output: output, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		_ = cmd.Wait() // it is killed in the end, so there is always an error
	}()
	return p, nil
}

// kill ends the process and waits until it is gone. A nil process is not an error.
func (p *process) kill() error {
	if p == nil {
		return nil
	}
	if err := p.signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.done
	return p.crash()
}

// crash returns an error if the process has ended in a way that no test asks for.
func (p *process) crash() error {
	state := p.cmd.ProcessState
	status, _ := state.Sys().(syscall.WaitStatus)
	if state.Success() || status.Signal() == syscall.SIGKILL || status.Signal() == syscall.SIGTERM {
		return nil
	}
	return fmt.Errorf("%s has died (%s). %s ends with:\n%s", p.name, state, p.output, p.outputTail())
}

func (p *process) signal(s os.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("send %v to %s: %w", s, p.name, err)
	}
	return nil
}

// processorTime is how long the threads of the process have had a processor.
func (p *process) processorTime() (sum time.Duration, err error) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.cmd.Process.Pid))
	for _, thread := range threads {
		text, readErr := os.ReadFile(thread)
		var ran time.Duration
		if _, scanErr := fmt.Sscan(string(text), &ran); readErr != nil || scanErr != nil {
			return 0, fmt.Errorf("read the processor time of %s: %w", p.name, errors.Join(readErr, scanErr))
		}
		sum += ran
	}
	return sum, err
}

func (p *process) outputTail() string {
	b, err := os.ReadFile(p.output)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(b[max(0, len(b)-2000):]))
}
