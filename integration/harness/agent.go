package harness

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"kvnet/integration/internal/testagent"
	"kvnet/integration/server"
)

// AgentListen is the flag that StartAgents needs, of servers with Options.Members.
const AgentListen = "--agent-listen=0.0.0.0:8184"

// Agent is the agent of a node.
type Agent struct {
	process *testagent.Process
}

// StartAgents runs an agent on each node until the test ends, and waits until the nodes have changed to TLS.
func (b *Bare) StartAgents(ctx context.Context) map[string]*Agent {
	b.t.Helper()
	agents := map[string]*Agent{}
	for _, name := range b.Nodes() {
		a := testagent.New(b.t, context.WithoutCancel(ctx), b.Node(name), func() []*server.Server { return b.Servers })
		a.SetToken(testagent.JoinToken(b.t, ctx, b.Binary, b.Lab, name))
		a.Start()
		agents[name] = &Agent{a}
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

// Start starts a stopped agent.
func (a *Agent) Start(t testing.TB) {
	t.Helper()
	check(t, a.process.Launch())
}

// Stop sends a signal, and waits for the agent's end.
func (a *Agent) Stop(signal syscall.Signal) { a.process.Stop(signal) }
