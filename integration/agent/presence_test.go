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
		s.NoError(s.Stop())
		s.NoError(s.Start(s.Ctx))
		s.waitFindings("nodes and objects are not checked", 0)
	}
	a := s.StartAgent(w1, s.JoinToken(w1)) // w2 never has one
	a.WaitPage("/readyz", "")
	s.waitComplete(s.Nodes()...)
	expectNone("while the agent runs")
	restartServer()
	expectNone("with a new leader")

	a.Kill()
	restartServer() // this leader has never heard of the agent
	if f := s.waitFindings(stopped, 1)[0]; f.Key != w1 || f.Severity != api.SeverityWarning || !strings.Contains(f.Cure, "systemctl start kvnet-agent") {
		t.Errorf("kvnet check says %+v", f)
	}
	s.Shell(w1, "ovs-vsctl remove open_vswitch . external_ids kvnet-agent-locks")
	expectNone("with the report of an earlier release")

	a.Start()
	a.WaitPage("/readyz", "")
	s.NoError(s.Node(w1).KillDatabase())
	s.NoError(s.Node(w1).StartDatabase(s.Ctx))
	s.waitCheck(w1, nil, 0, `ok +ovsdb-port +ovsdb-server listens`)
	s.waitFindings(stopped, 0)
}

func TestAnAgentWithoutOpenVSwitchIsReadyButDegraded(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	s.NoError(errors.Join(s.Node(w1).KillSwitch(), s.Node(w1).KillDatabase()))
	s.Shell(w1, `rm -f "$OVS_RUNDIR"/db.sock`)
	a := s.StartAgent(w1, s.JoinToken(w1))
	const cause = "Open vSwitch is not usable: it is not running"
	a.WaitPage("/readyz", "degraded: "+cause)
	a.WaitPage("/metrics", `kvnet_agent_task_failing{task="ovsdb"} 1`)
	s.waitReason(w1, cause)
	if f := s.waitFindings(cause, 1)[0]; f.Severity != api.SeverityProblem || !strings.Contains(f.Found, "install and start Open vSwitch") {
		t.Errorf("kvnet check says %+v", f)
	}
}

func TestAStartingAgentDoesNotTakeItsOwnPortForAnothers(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	a := s.StartAgent(w1, s.JoinToken(w1))
	s.waitComplete(w1)
	a.Kill()
	// This is how a manager looks until ovsdb-server next writes its status.
	s.Shell(w1, `ovs-vsctl clear manager "$(ovs-vsctl --bare --columns=_uuid find manager external_ids:kvnet-agent=true)" status`)
	a.Start()
	a.WaitPage("/readyz", "")
	log, err := os.ReadFile(a.Path("agent.log"))
	s.NoError(err)
	if strings.Contains(string(log), "check=ovsdb-port") {
		t.Error("the agent warns of its own port")
	}
}
