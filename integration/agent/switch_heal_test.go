package agent

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

const (
	switchRunning = "Open vSwitch is running"
	// lastingRules leaves out the neighbours that the switch learns.
	lastingRules = allRules + " | sed /hard_timeout/d"
	switchPID    = "cat $OVS_RUNDIR/ovs-vswitchd.pid"
)

// newSupervisedSite runs the switch of w1 under `kvnet switch`.
func newSupervisedSite(t *testing.T) (s *site, red tenant, stop func()) {
	t.Helper()
	s, red = newSwitchSite(t)
	stop = s.superviseSwitch()
	s.requireTraffic(red)
	s.WaitInstalled(s.Ctx)
	return s, red, stop
}

// superviseSwitch hands the database of w1 over to `kvnet switch`.
func (s *site) superviseSwitch() (stop func()) {
	s.T.Helper()
	node := s.Node(w1)
	s.NoError(node.Stop())
	s.NoError(os.Rename(filepath.Join(node.Dir, "conf.db"), filepath.Join(node.Dir, "kvnet-conf.db")))
	return s.startSwitch(switchRunning)
}

func (s *site) requireTraffic(red tenant) {
	s.T.Helper()
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, internet))
}

func TestSwitchKeepsItsRulesWithoutItsDatabase(t *testing.T) {
	// ovs-vswitchd spins on its unread sockets while it lacks its database, which nearly stops a virtual clock.
	harness.LongUnless(t, !ovs.VirtualClock())
	t.Parallel()
	s, red, _ := newSupervisedSite(t)
	s.NoError(s.Kill())
	const state = switchPID + "; " + lastingRules
	want := s.Shell(w1, state)
	for _, damage := range []string{"true", "echo damaged >$file", "printf XXXX | dd of=$file bs=1 seek=$(($(head -n 3 $file | wc -c) + 5)) conv=notrunc"} {
		if damage != "true" {
			s.WaitOutput(w1, "ls $OVS_RUNDIR", "kvnet-conf.backup")
		}
		s.Shell(w1, `file=$OVS_RUNDIR/kvnet-conf.db; pid=$(cat $OVS_RUNDIR/ovsdb-server.pid)
			kill -STOP $pid; `+damage+`; kill -KILL $pid`)
		// It returns when the switch has applied the change.
		s.WaitOutput(w1, "ovs-vsctl --timeout 5 set open_vswitch . other_config:test=$$ && echo applied || true", "applied")
		if got := s.Shell(w1, state); got != want {
			t.Fatalf("after %s the switch has:\n%s\nand before:\n%s", damage, got, want)
		}
		s.requireTraffic(red)
	}
}

func TestSwitchRestoresItsRulesBesideANewPort(t *testing.T) {
	t.Parallel()
	s, red, stop := newSupervisedSite(t)
	s.NoError(s.Kill())
	want := s.Shell(w1, lastingRules)
	stop()
	s.Shell(w1, `cd $OVS_RUNDIR; ovsdb-server kvnet-conf.db --remote=punix:early.sock \
		--run 'ovs-vsctl --db=unix:early.sock --no-wait add-port br-int early -- set interface early type=internal'`)
	s.startSwitch(switchRunning)
	if got := s.Shell(w1, lastingRules); got != want {
		t.Fatalf("with a new port the switch has:\n%s\nand before:\n%s", got, want)
	}
	s.requireTraffic(red)
}

// A full disk leaves an empty file.
func TestSwitchReplacesAnUnreadableDatabaseAndShowsItsVersion(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	s.NoError(s.Node(w1).Stop())
	s.Shell(w1, "cd $OVS_RUNDIR; rm conf.db; touch kvnet-conf.db")
	s.StartAgentsOn(s.Nodes())
	s.startSwitch(switchRunning)
	s.WaitOutput(w1, "ovs-vsctl list-br", "br-int")

	s.waitFindings("kvnet switch runs", 0)
	s.Shell(w1, "rm -f $OVS_RUNDIR/kvnet-version") // as v0.5.0
	s.waitFindings("kvnet switch runs in version v0.5.0", 1)
}

func TestSwitchReplacesAHungDaemon(t *testing.T) {
	harness.Long(t)
	s, red, _ := newSupervisedSite(t)
	hung := s.Shell(w1, switchPID)
	s.Shell(w1, "kill -STOP "+hung)
	defer s.Shell(w1, "[ $("+switchPID+") != "+hung+" ] || kill -CONT "+hung)
	s.Eventually("the agent is not ready", func() error {
		page, _ := s.Agents[w1].Get("/readyz")
		return testsite.Contains(page, "ovs-vswitchd")
	})
	testenv.Within(t, 3*time.Minute, "the daemon is replaced", func() error {
		if s.Shell(w1, switchPID) == hung {
			return errors.New("it still hangs")
		}
		return nil
	})
	s.requireTraffic(red)
}
