package agent

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// allRules lists the rules, groups and meters of a host, without the lease that its agent takes anew after a restart.
const allRules = `for bridge in $(ovs-vsctl list-br); do
	ovs-ofctl -O OpenFlow13 --no-stats dump-flows $bridge | grep -v -e idle_timeout -e " table=21," -e " table=246," || true
	ovs-ofctl -O OpenFlow13 dump-groups $bridge | sed 1d; ovs-ofctl -O OpenFlow13 dump-meters $bridge | sed 1d
done | sort`

// newSwitchSite has a tenant with a bandwidth limit and a router, which runs on w1.
func newSwitchSite(t *testing.T) (*site, tenant) {
	t.Helper()
	s := newSite(t, lab.BareConfig{Workers: 2, Combined: 1}, 1, agentListen)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	s.WaitTLSOnly(w1)
	red := s.addTenant(1)
	s.addRouter(red)
	port := testbed.PortBody(red.vm1.Name, "net1", red.mac(1), vm1IP.String(), "", "net1")
	port["bandwidth"] = testbed.Object{"egressKbps": 100000}
	s.Update("port", red.mac(1), port)
	s.WaitOutput(w1, allRules, "type=drop")
	return s, red
}

// startSwitch runs `kvnet switch` on w1 until the result is called, and waits for a line of its log.
func (s *site) startSwitch(line string) (stop func()) {
	s.T.Helper()
	log, err := os.CreateTemp(s.Node(w1).Dir, "switch-*.log")
	s.NoError(err)
	defer log.Close()
	node := s.Node(w1)
	cmd := node.NS.Command(s.Ctx, "setpriv", "--bounding-set=-all,+net_admin,+net_raw,+sys_nice,+dac_override", // as in the chart
		s.Binary, "switch", "--state-dir", s.Agents[w1].Path("agent"), "--ovs-run-dir", node.Dir)
	cmd.Stdout, cmd.Stderr = log, log
	s.NoError(netns.Spawn(cmd))
	s.T.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have been stopped
		_ = cmd.Wait()
		if text, _ := os.ReadFile(log.Name()); s.T.Failed() {
			s.T.Logf("log of kvnet switch:\n%s", text)
		}
	})
	s.waitLog(log.Name(), line)
	return func() {
		s.T.Helper()
		s.NoError(cmd.Process.Signal(syscall.SIGTERM))
		s.NoError(cmd.Wait())
	}
}

// requireSurvives restarts w1's switch while no server runs. The gap is a measurement, not a condition.
func (s *site) requireSurvives(red tenant, restart func()) {
	s.T.Helper()
	s.WaitInstalled(s.Ctx)
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, internet))
	s.NoError(s.Kill())
	before := s.Shell(w1, allRules)
	web := harness.ServeTCP(s.T, s.Lab.Host(lab.External).NS, netip.AddrPortFrom(internet, 80))
	defer web.Close()
	held, err := probe.OpenTCP(s.Ctx, red.vm1.NS, web.Address)
	s.NoError(err)
	defer held.Close()
	streams := map[netip.Addr]*probe.Stream{vm2IP: nil, internet: nil}
	for to := range streams {
		streams[to], err = probe.StartPing(red.vm1.NS, to, 20*time.Millisecond)
		s.NoError(err)
	}
	flowing := func() {
		for to, stream := range streams {
			enough := stream.Answered() + 50
			s.Eventually("responses of "+to.String(), func() error {
				if got := stream.Answered(); got < enough {
					return fmt.Errorf("%d of %d", got, enough)
				}
				return nil
			})
		}
	}
	flowing()
	restart()
	flowing()
	for to, stream := range streams {
		s.T.Logf("pings of %s: %s", to, stream.Stop())
	}
	if ovs.InKernel() { // the userspace datapath loses its connections
		s.NoError(held.Echo("still there", timeout))
	}
	_, err = probe.AskTCP(s.Within(timeout), red.vm2.NS, 0, web.Address)
	s.NoError(err)
	if after := s.Shell(w1, allRules); after != before {
		s.T.Errorf("rules after the restart:\n%s\nand before:\n%s", after, before)
	}
	s.NoError(s.Start(s.Ctx))
	s.waitComplete(w1)
}

func TestSwitchRestartsWithItsRules(t *testing.T) {
	testenv.Alone(t)
	s, red := newSwitchSite(t)
	node := s.Node(w1)
	requireNoLoss := s.startTraffic(red)
	s.startSwitch("the host's ovsdb-server is running")()
	requireNoLoss()
	s.NoError(node.Stop())
	s.startSwitch("the host has the database")()

	// The lab's database has the bridges for tunnels and VMs, so the switch gets it as its own.
	s.NoError(os.Rename(filepath.Join(node.Dir, "conf.db"), filepath.Join(node.Dir, "kvnet-conf.db")))
	stop := s.startSwitch(switchRunning)
	s.WaitOutput(w1, allRules, "type=drop")
	s.startSwitch("another kvnet switch is running")()
	s.Shell(w1, "for c in $(ovs-vsctl --bare --columns=_uuid list controller); do ovs-vsctl clear controller $c type; done") // as on new bridges
	s.requireSurvives(red, func() {
		stop()
		time.Sleep(3 * time.Second) // about what a kubelet takes to replace a pod
		s.startSwitch(switchRunning)
	})
}

// The manual says so. Some of its rules without the others could let packets pass that must not.
func TestTheHostsSwitchRestartsEmpty(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath) // ovs-ctl needs the kernel module
	const ovsCtl = "OVS_SYSCONFDIR=$OVS_RUNDIR /usr/share/openvswitch/scripts/ovs-ctl --no-ovsdb-server --no-monitor --no-mlockall >>$OVS_RUNDIR/ovs-ctl.log 2>&1 "
	s := newSite(t, lab.BareConfig{Workers: 2}, 1)
	defer s.Shell(w1, ovsCtl+"stop")
	red := s.addTenant(1)
	s.NoError(s.Kill())
	s.Shell(w1, ovsCtl+"restart")
	if left := s.Shell(w1, allRules); strings.Contains(left, "cookie=0x6b") {
		t.Errorf("after the restart, the switch has:\n%s", left)
	}
	s.NoError(s.Start(s.Ctx))
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
}
