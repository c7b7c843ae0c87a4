package agent

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/quote"
)

const (
	clone       = "w3"
	copyFinding = "it has the identity of node w1 at 192.0.2.11"
)

// copyOfW1 starts a host with the database and the agent's state of w1, and with addresses of its own.
func (s *site) copyOfW1() {
	s.T.Helper()
	s.NoError(s.AddWorker(s.Ctx, clone))
	node := s.Node(clone)
	s.NoError(errors.Join(node.KillSwitch(), node.KillDatabase()))
	s.Shell(clone, fmt.Sprintf("cd %s; cp conf.db %[2]s; [ ! -d agent ] || cp -a agent %[2]s", quote.Shell(s.Node(w1).Dir), quote.Shell(node.Dir)))
	s.NoError(node.StartDatabase(s.Ctx))
	s.Shell(clone, "ovs-vsctl --no-wait --if-exists set bridge br-phy other_config:hwaddr=02:00:00:00:00:13")
	s.NoError(node.StartSwitch(s.Ctx))
	if !ovs.InKernel() {
		s.WaitOutput(clone, "ip address replace 10.0.0.13/24 dev br-phy && ip link set br-phy up && echo done || true", "done")
	}
}

func (s *site) waitNoRules(node string) {
	s.T.Helper()
	s.WaitOutput(node, "ovs-ofctl -O OpenFlow13 dump-aggregate br-int cookie=0x6b00000000000000/0xff00000000000000", "flow_count=0")
}

func (s *site) disconnections() int {
	s.T.Helper()
	log, err := os.ReadFile(s.Server.LogFile())
	s.NoError(err)
	return strings.Count(string(log), "switch disconnected")
}

func TestACopyOfANodeIsRefusedUntilItGetsItsOwnToken(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	before := s.disconnections()
	s.copyOfW1()
	agent := s.StartAgent(clone, s.JoinToken(w1))

	if found := s.waitFindings(copyFinding, 1); found[0].Subject != "host 192.0.2.13" {
		t.Errorf("kvnet check says %+v", found)
	}
	if n := s.disconnections() - before; n > 0 {
		t.Errorf("%d sessions were displaced", n)
	}

	body := s.NodeBody()
	body.Nodes = body.Nodes[2:]
	s.Must(s.Ctx, http.MethodPost, server.NodePath, body)
	agent.Kill()
	agent.SetToken(s.JoinToken(clone))
	agent.Start()
	s.waitComplete(s.Nodes()...)
	s.addVMOn(clone, red)
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
	s.waitFindings(copyFinding, 0)
}

// addVMOn gives a tenant a third VM, and waits until that reaches the first.
func (s *site) addVMOn(node string, t tenant) {
	s.T.Helper()
	const ip = "10.10.0.13"
	n := tenantNetwork(fmt.Sprint("net", t.segment), t.segment)
	guest := n.Guest("third", t.mac(3), ip)
	vm := s.AddGuest(n, node, guest, n.ID)
	s.NoError(probe.Ping(s.Within(timeout), vm.NS, vm1IP))
}

func TestTheOriginalDisplacesACopyThatConnectedFirst(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1)
	s.waitComplete(s.Nodes()...)
	s.addTenant(1)
	s.NoError(s.Server.Stop())
	s.copyOfW1()
	s.NoError(s.Node(w1).PauseSwitch())
	s.NoError(s.Server.Start(s.Ctx))
	s.WaitOutput(clone, "ovs-ofctl -O OpenFlow13 dump-flows br-int", "cookie=0x6b")
	s.NoError(s.Node(w1).ResumeSwitch())

	s.addTenant(2)
	s.waitFindings(copyFinding, 1)
	s.waitNoRules(clone)

	// A known copy does not step in for the original.
	s.NoError(s.Node(w1).KillSwitch())
	s.waitLog(s.Server.LogFile(), "is a copy of its node's")
}
