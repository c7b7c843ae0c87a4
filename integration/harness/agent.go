package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvnet/integration/netns"
)

// AgentListen is the flag that StartAgents needs, of servers with Options.Members.
const AgentListen = "--agent-listen=0.0.0.0:8184"

// Agent is the agent of a node.
type Agent struct {
	command func() *exec.Cmd
	running *exec.Cmd
}

// StartAgents runs an agent on each node until the test ends, and waits until the nodes have changed to TLS.
func (b *Bare) StartAgents(ctx context.Context) map[string]*Agent {
	b.t.Helper()
	agents := map[string]*Agent{}
	for _, name := range b.Nodes() {
		agents[name] = b.newAgent(ctx, name)
		agents[name].Start(b.t)
	}
	for _, name := range b.Nodes() {
		b.Eventually(name+" has changed to TLS", func() error {
			targets, err := b.Node(name).Shell(ctx, "ovs-vsctl --columns=target list manager -- --columns=target list controller")
			if strings.Contains(targets, "tcp:") {
				return fmt.Errorf("it has %s", targets)
			}
			return err
		})
	}
	b.WaitHealthy(ctx)
	return agents
}

func (b *Bare) newAgent(ctx context.Context, name string) *Agent {
	b.t.Helper()
	node := b.Node(name)
	token, err := exec.CommandContext(ctx, b.Binary, "agent", "token", name, "--gossip-key-file", filepath.Join(b.Lab.Dir, "gossip.key")).Output()
	check(b.t, err)
	tokenFile := filepath.Join(node.Dir, "token")
	check(b.t, os.WriteFile(tokenFile, token, 0o600))
	log, err := os.Create(filepath.Join(node.Dir, "agent.log"))
	check(b.t, err)
	a := &Agent{command: func() *exec.Cmd {
		cmd := node.NS.Command(context.Background(), b.Binary, "agent", "--join-token-file", tokenFile,
			"--server", b.Server.Host, "--state-dir", filepath.Join(node.Dir, "agent"), "--ovs-run-dir", node.Dir)
		cmd.Stdout = log
		cmd.Stderr = log
		return cmd
	}}
	b.t.Cleanup(func() {
		a.Stop(syscall.SIGKILL)
		check(b.t, log.Close())
		if text, _ := os.ReadFile(log.Name()); b.t.Failed() || strings.Contains(string(text), "DATA RACE") {
			b.t.Errorf("log of the agent of %s:\n%s", name, text)
		}
	})
	return a
}

// Start starts a stopped agent.
func (a *Agent) Start(t testing.TB) {
	t.Helper()
	cmd := a.command()
	check(t, netns.Spawn(cmd))
	a.running = cmd
}

// Stop sends a signal, and waits for the agent's end.
func (a *Agent) Stop(signal syscall.Signal) {
	if a.running != nil {
		_ = a.running.Process.Signal(signal) // it may have ended
		_ = a.running.Wait()                 // reports the signal
		a.running = nil
	}
}
