package agent

import (
	"errors"
	"os"
	"strings"
	"testing"

	"kvnet/integration/lab"
	"kvnet/northbound/api"
)

func TestCheckReportsOnlyAnAgentThatHasStopped(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen)
	const stopped = "its agent is not running"
	expectNone := func(when string) {
		t.Helper()
		if found, err := s.findings(stopped); err != nil || len(found) > 0 {
			t.Fatalf("%s, kvnet check says %+v, %v", when, found, err)
		}
	}
	restartServer := func() {
		s.must(s.Stop())
		s.must(s.Start(s.ctx))
		s.waitFindings("nodes and objects are not checked", 0)
	}
	a := s.startAgent(w1, s.token(w1)) // w2 never has one
	a.waitPage("/readyz", "")
	s.waitComplete(s.nodes()...)
	expectNone("while the agent runs")
	restartServer()
	expectNone("with a new leader")

	a.kill()
	restartServer() // this leader has never heard of the agent
	if f := s.waitFindings(stopped, 1)[0]; f.Key != w1 || f.Severity != api.SeverityWarning || !strings.Contains(f.Cure, "systemctl start kvnet-agent") {
		t.Errorf("kvnet check says %+v", f)
	}
	s.shell(w1, "ovs-vsctl remove open_vswitch . external_ids kvnet-agent-locks")
	expectNone("with the report of an earlier release")

	a.start()
	a.waitPage("/readyz", "")
	s.must(s.Node(w1).KillDatabase())
	s.must(s.Node(w1).StartDatabase(s.ctx))
	s.waitCheck(w1, nil, 0, `ok +ovsdb-port +ovsdb-server listens`)
	s.waitFindings(stopped, 0)
}

func TestAnAgentWithoutOpenVSwitchIsReadyButDegraded(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	s.must(errors.Join(s.Node(w1).KillSwitch(), s.Node(w1).KillDatabase()))
	s.shell(w1, `rm -f "$OVS_RUNDIR"/db.sock`)
	a := s.startAgent(w1, s.token(w1))
	const cause = "Open vSwitch is not usable: it is not running"
	a.waitPage("/readyz", "degraded: "+cause)
	a.waitPage("/metrics", `kvnet_agent_task_failing{task="ovsdb"} 1`)
	s.waitReason(w1, cause)
	if f := s.waitFindings(cause, 1)[0]; f.Severity != api.SeverityProblem || !strings.Contains(f.Found, "install and start Open vSwitch") {
		t.Errorf("kvnet check says %+v", f)
	}
}

func TestAStartingAgentDoesNotTakeItsOwnPortForAnothers(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	a := s.startAgent(w1, s.token(w1))
	s.waitComplete(w1)
	a.kill()
	// This is how a manager looks until ovsdb-server next writes its status.
	s.shell(w1, `ovs-vsctl clear manager "$(ovs-vsctl --bare --columns=_uuid find manager external_ids:kvnet-agent=true)" status`)
	a.start()
	a.waitPage("/readyz", "")
	log, err := os.ReadFile(a.path("agent.log"))
	s.must(err)
	if strings.Contains(string(log), "check=ovsdb-port") {
		t.Error("the agent warns of its own port")
	}
}
