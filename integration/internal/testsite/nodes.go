package testsite

import (
	"errors"
	"fmt"
	"strings"

	"kvnet/integration/internal/testagent"
	"kvnet/integration/server"
	"kvnet/southbound/flow"
)

// Shell runs a script in a node's namespace, with the tools of Open vSwitch set to that node.
func (s *Site) Shell(node, script string) string {
	s.T.Helper()
	out, err := s.Node(node).Shell(s.Ctx, script)
	s.NoError(err)
	return strings.TrimSpace(out)
}

// WaitOutput waits until a script's output contains a text.
func (s *Site) WaitOutput(node, script, want string) {
	s.T.Helper()
	s.Eventually(script+" on "+node, func() error { return Contains(s.Shell(node, script), want) })
}

// Contains returns an error unless a text has all parts.
func Contains(text string, parts ...string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("%q is not in:\n%s", part, text)
		}
	}
	return nil
}

// DumpTable returns the rules in a bridge's table.
func (s *Site) DumpTable(node, bridge string, table uint8) string {
	s.T.Helper()
	out, err := s.Node(node).Shell(s.Ctx, fmt.Sprintf("ovs-ofctl -O OpenFlow13 --no-stats dump-flows %s table=%d || true", bridge, table)) // the bridge may be going
	s.NoError(err)
	return out
}

// NewAgent returns a node's agent, which is not running.
func (s *Site) NewAgent(node string, flags ...string) *testagent.Process {
	a := testagent.New(s.T, s.Ctx, s.Node(node), func() []*server.Server { return s.Servers })
	a.Flags = flags
	return a
}

// JoinToken returns a token from "kvnet agent token".
func (s *Site) JoinToken(node string, flags ...string) string {
	s.T.Helper()
	return testagent.JoinToken(s.T, s.Ctx, s.Binary, s.Lab, node, flags...)
}

// StartAgent runs a node's agent until the test ends. The servers need harness.AgentListen.
func (s *Site) StartAgent(node, token string, flags ...string) *testagent.Process {
	s.T.Helper()
	a := s.NewAgent(node, flags...)
	s.Agents[node] = a
	a.SetToken(token)
	a.Start()
	return a
}

// StartAgentsOn starts an agent with a valid token on each of the nodes.
func (s *Site) StartAgentsOn(nodes []string, flags ...string) {
	s.T.Helper()
	for _, node := range nodes {
		s.StartAgent(node, s.JoinToken(node), flags...)
	}
}

// WaitTLSOnly waits until a node has neither a plaintext manager nor a plaintext controller.
func (s *Site) WaitTLSOnly(node string) {
	s.T.Helper()
	s.Eventually(node+" uses only TLS", func() error {
		targets := s.Shell(node, "ovs-vsctl --bare --columns=target list manager; ovs-vsctl --bare --columns=target list controller")
		if strings.Contains(targets, "tcp:") {
			return errors.New(targets)
		}
		return errors.Join(Contains(targets, "pssl:6651:"), Contains(targets, ":6654"))
	})
}

// WaitForAgents waits until each bridge with rules for an agent has its lease.
func (s *Site) WaitForAgents() {
	s.T.Helper()
	for _, node := range s.Nodes() {
		bridges, err := s.Node(node).Bridges(s.Ctx)
		s.NoError(err)
		for _, bridge := range bridges {
			s.Eventually("the agent's lease on "+bridge+" of "+node, func() error {
				if !strings.Contains(s.DumpTable(node, bridge, flow.TableMetered), "userdata") {
					return nil
				}
				return Contains(s.DumpTable(node, bridge, flow.TableAgentLease), "hard_timeout")
			})
		}
	}
	s.FlushFlowCaches(s.Ctx)
}
