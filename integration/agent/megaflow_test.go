package agent

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/model/ovsbugs"
)

func TestStaleMegaflowsAreReportedUntilAnAgentPurgesThem(t *testing.T) {
	testenv.Prefer(t, testenv.HostSwitch)
	t.Parallel()
	const finding = "can keep outdated flows"
	s := newSite(t, lab.BareConfig{Gateways: 1, Workers: 2}, 1, agentListen)
	version := s.Shell(w1, "ovs-vswitchd --version | sed -n '1s/.* //p'")
	if ovs.InKernel() || !ovsbugs.StaleMegaflows(version, "netdev") {
		t.Skip("this datapath does not have the fault")
	}
	s.Shell(w1, "ovs-vsctl set open_vswitch . ovs_version="+version) // as ovs-ctl does
	s.waitComplete(s.Nodes()...)
	s.waitFindings(finding, 1)
	s.StartAgentsOn(s.Nodes())
	s.waitFindings(finding, 0)

	s.addTenant(2) // keeps the tunnel ports
	red := s.addTenant(1)
	s.addRouter(red)
	var streams []*probe.Stream
	for _, path := range []struct {
		from *lab.Host
		to   netip.Addr
	}{{red.vm1, vm2IP}, {red.vm2, vm1IP}, {red.vm1, internet}, {red.vm2, internet}} {
		stream, err := probe.StartPing(path.from.NS, path.to, 20*time.Millisecond)
		s.NoError(err)
		defer stream.Stop()
		streams = append(streams, stream)
	}
	rounds := 15
	if testing.Short() {
		rounds = 3
	}
	for range rounds {
		s.recreate(red)
		for _, stream := range streams {
			before := stream.Answered()
			s.Eventually("responses", func() error {
				if stream.Answered() < before+5 {
					return errors.New("the pings are stalled")
				}
				return nil
			})
		}
	}
}

// recreate deletes the router, ports and network of the first tenant, and creates them again.
func (s *site) recreate(t tenant) {
	s.T.Helper()
	n := tenantNetwork("net1", t.segment)
	for _, object := range [][2]string{{"router", "router"}, {"port", t.mac(1)}, {"port", t.mac(2)}, {"network", n.ID}} {
		s.Delete(object[0], object[1])
	}
	s.WaitInstalled(s.Ctx)
	s.Create(s.Ctx, "network", n.Body())
	s.Create(s.Ctx, "port", testbed.PortBody("vm1-1", n.ID, t.mac(1), vm1IP.String(), "", n.ID))
	s.Create(s.Ctx, "port", testbed.PortBody("vm1-2", n.ID, t.mac(2), vm2IP.String(), "", n.ID))
	s.Create(s.Ctx, "router", testbed.RouterBody("router", "fa:16:3e:01:00:01", "external", "172.16.0.10", n.ID))
	s.WaitInstalled(s.Ctx)
}
