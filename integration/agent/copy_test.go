package agent

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"kvnet/integration/internal/testbed"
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
	s.t.Helper()
	s.must(s.AddWorker(s.ctx, clone))
	node := s.Node(clone)
	s.must(errors.Join(node.KillSwitch(), node.KillDatabase()))
	s.shell(clone, fmt.Sprintf("cd %s; cp conf.db %[2]s; [ ! -d agent ] || cp -a agent %[2]s", quote.Shell(s.Node(w1).Dir), quote.Shell(node.Dir)))
	s.must(node.StartDatabase(s.ctx))
	s.shell(clone, "ovs-vsctl --no-wait --if-exists set bridge br-phy other_config:hwaddr=02:00:00:00:00:13")
	s.must(node.StartSwitch(s.ctx))
	if !ovs.InKernel() {
		s.waitOutput(clone, "ip address replace 10.0.0.13/24 dev br-phy && ip link set br-phy up && echo done || true", "done")
	}
}

func (s *site) waitNoRules(node string) {
	s.t.Helper()
	s.waitOutput(node, "ovs-ofctl -O OpenFlow13 dump-aggregate br-int cookie=0x6b00000000000000/0xff00000000000000", "flow_count=0")
}

func (s *site) disconnections() int {
	s.t.Helper()
	log, err := os.ReadFile(s.Server.LogFile())
	s.must(err)
	return strings.Count(string(log), "switch disconnected")
}

func TestACopyOfANodeIsRefusedUntilItGetsItsOwnToken(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.startAgents(s.nodes())
	s.waitComplete(s.nodes()...)
	red := s.addTenant(1)
	before := s.disconnections()
	s.copyOfW1()
	agent := s.startAgent(clone, s.token(w1))

	if found := s.waitFindings(copyFinding, 1); found[0].Subject != "host 192.0.2.13" {
		t.Errorf("kvnet check says %+v", found)
	}
	if n := s.disconnections() - before; n > 0 {
		t.Errorf("%d sessions were displaced", n)
	}

	body := s.NodeBody()
	body.Nodes = body.Nodes[2:]
	s.Must(s.ctx, http.MethodPost, server.NodePath, body)
	agent.kill()
	agent.setToken(s.token(clone))
	agent.start()
	s.waitComplete(s.nodes()...)
	s.addVMOn(clone, red)
	s.must(probe.Ping(s.within(timeout), red.vm1.NS, vm2IP))
	s.waitFindings(copyFinding, 0)
}

// addVMOn gives a tenant a third VM, and waits until that reaches the first.
func (s *site) addVMOn(node string, t tenant) {
	s.t.Helper()
	const ip = "10.10.0.13"
	n := tenantNetwork(fmt.Sprint("net", t.segment), t.segment)
	guest := n.Guest("third", t.mac(3), ip)
	guest.InterfaceID = guest.Name
	vm := s.PlugVM(s.ctx, node, n.Bridge(), guest)
	s.Create(s.ctx, "port", testbed.PortBody(guest.Name, n.ID, guest.MAC, ip, "", n.ID))
	s.must(probe.Ping(s.within(timeout), vm.NS, vm1IP))
}

func TestTheOriginalDisplacesACopyThatConnectedFirst(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1)
	s.waitComplete(s.nodes()...)
	s.addTenant(1)
	s.must(s.Server.Stop())
	s.copyOfW1()
	s.must(s.Node(w1).PauseSwitch())
	s.must(s.Server.Start(s.ctx))
	s.waitOutput(clone, "ovs-ofctl -O OpenFlow13 dump-flows br-int", "cookie=0x6b")
	s.must(s.Node(w1).ResumeSwitch())

	s.addTenant(2)
	s.waitFindings(copyFinding, 1)
	s.waitNoRules(clone)

	// A known copy does not step in for the original.
	s.must(s.Node(w1).KillSwitch())
	s.waitLog(s.Server.LogFile(), "is a copy of its node's")
}
