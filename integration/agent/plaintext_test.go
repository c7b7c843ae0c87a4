package agent

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// A site without agents restarts its server with the default listener, as after an upgrade.
func TestOpenFlowWithoutTLSNeedsAFlag(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen)
	s.waitComplete(s.Nodes()...)
	tenant := s.addTenant(1)
	const getControllers = "ovs-vsctl get-controller br-int"
	controllers := s.Shell(w1, getControllers)
	restart := func(flags ...string) {
		s.NoError(s.Server.Stop())
		s.Server.OpenFlow, s.Server.Args = server.Default, append(s.Server.Args, flags...)
		s.NoError(s.Server.Start(s.Ctx))
	}

	restart()
	s.waitReason(w1, "--plaintext=true or --openflow-listen")
	if _, err := s.Node(w1).NS.Dial(s.Ctx, "tcp", net.JoinHostPort(s.Server.Host, "6653")); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("connecting from another host: %v, want a refusal", err)
	}
	if now := s.Shell(w1, getControllers); now != controllers {
		t.Errorf("the controllers changed from %q to %q", controllers, now)
	}
	s.NoError(probe.Ping(s.Within(timeout), tenant.vm1.NS, vm2IP))

	// An agent needs no flag.
	s.StartAgentsOn([]string{w1})
	s.WaitTLSOnly(w1)
	s.waitComplete(w1)
	s.NoError(probe.Ping(s.Within(timeout), tenant.vm1.NS, vm2IP))

	restart("--plaintext=true")
	s.Eventually("all switches connect", func() error { return s.allSwitchesConnected(s.Server) })
}
