package agent

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/released"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

func TestOpenFlowWithoutTLSNeedsAFlag(t *testing.T) {
	t.Parallel()
	t.Run("restart", func(t *testing.T) { restartWithTheDefaultListener(t, server.Binary) })
	t.Run("upgrade", func(t *testing.T) {
		earlier := released.Last(t)
		restartWithTheDefaultListener(t, func() (string, error) { return earlier, nil })
	})
}

// restartWithTheDefaultListener starts a site without agents with one binary, and continues with the built one.
func restartWithTheDefaultListener(t *testing.T, first func() (string, error)) {
	s := newSiteWithBinary(t, first, lab.BareConfig{Workers: 2}, 1, agentListen)
	built, err := server.Binary()
	s.NoError(err)
	s.Binary = built
	s.waitComplete(s.Nodes()...)
	tenant := s.addTenant(1)
	service := harness.ServeTCP(t, tenant.vm2.NS, netip.AddrPortFrom(vm2IP, 80))
	connection, err := probe.OpenTCP(s.Within(timeout), tenant.vm1.NS, service.Address)
	s.NoError(err)
	defer connection.Close()
	const getControllers = "ovs-vsctl get-controller br-int"
	controllers := s.Shell(w1, getControllers)
	restart := func(flags ...string) {
		s.NoError(s.Server.Stop())
		s.Server.Binary, s.Server.OpenFlow, s.Server.Args = built, server.Default, append(s.Server.Args, flags...)
		s.NoError(s.Server.Start(s.Ctx))
	}

	restart()
	s.waitReason(w1, "--plaintext=true or --openflow-listen")
	for _, f := range s.waitFindings("the node has no agent", len(s.Nodes())) {
		if !strings.HasPrefix(f.Found, "the node has no agent") || f.Cure != "start an agent, or start the servers with --plaintext=true or --openflow-listen" {
			t.Errorf("kvnet check has %+v", f)
		}
	}
	if _, err := s.Node(w1).NS.Dial(s.Ctx, "tcp", net.JoinHostPort(s.Server.Host, "6653")); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("connecting from another host: %v, want a refusal", err)
	}
	if now := s.Shell(w1, getControllers); now != controllers {
		t.Errorf("the controllers changed from %q to %q", controllers, now)
	}
	s.NoError(connection.Echo("no switch is connected", timeout))

	// An agent needs no flag.
	s.StartAgentsOn([]string{w1})
	s.WaitTLSOnly(w1)
	s.waitComplete(w1)
	s.NoError(connection.Echo("one switch is connected", timeout))

	restart("--plaintext=true")
	s.Eventually("all switches connect", func() error { return s.allSwitchesConnected(s.Server) })
	s.waitComplete(s.Nodes()...)
	s.NoError(connection.Echo("all switches are connected", timeout))
}
