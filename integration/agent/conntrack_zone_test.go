package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

func TestAZoneAtItsLimitBlocksOnlyItsOwnNewConnections(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath) // only on the kernel datapath does the agent enforce the limit
	t.Parallel()
	const limit = 40
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.StartAgentsOn(s.Nodes(), fmt.Sprint("--conntrack-zone-limit=", limit))
	s.waitComplete(s.Nodes()...)
	greedy := s.addTenant(1)
	other := s.addTenant(2)
	service := netip.AddrPortFrom(vm2IP, 80)
	harness.ServeTCP(t, greedy.vm2.NS, service)
	harness.ServeTCP(t, other.vm2.NS, service)
	established, err := probe.OpenTCP(s.Within(timeout), greedy.vm1.NS, service)
	s.NoError(err)
	defer established.Close()

	s.Eventually("a connection is refused", func() error {
		conn, err := greedy.vm1.NS.Dial(s.Within(time.Second), "tcp", service.String())
		if err != nil {
			return testsite.Contains(s.Shell(w1, zoneLimits)+s.Shell(w2, zoneLimits), "limits=1.")
		}
		t.Cleanup(func() { _ = conn.Close() })
		return errors.New("it is open")
	})
	_, err = probe.AskTCP(s.Within(timeout), other.vm1.NS, 0, service)
	s.NoError(err)
	s.NoError(established.Echo("still open", timeout))
}
