package agent

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"kvnet/integration/lab"
	"kvnet/northbound/api"
)

func TestCheckBlamesNoHostForAPauseOfTheServer(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	s.addTenant(1)
	s.WaitInstalled(s.Ctx)

	// Open vSwitch updates is_connected only every 5 s.
	waitForNoController := func(connected bool) {
		for _, node := range s.Nodes() {
			s.WaitOutput(node, fmt.Sprintf(`echo count=$(ovs-vsctl --bare --columns=target find controller is_connected=%t | grep -c .).`, connected), "count=0.")
		}
	}
	waitForNoController(false)
	s.NoError(s.Server.Signal(syscall.SIGSTOP))
	waitForNoController(true)
	s.NoError(s.Server.Signal(syscall.SIGCONT))

	var paused bool
	for range 3 { // a server that does not wait may not have noticed the ended connections at first
		var checkup api.Checkup
		s.read("/kvnet/v1/check", &checkup)
		for _, f := range checkup.Findings {
			paused = paused || strings.Contains(f.Found, "paused or suspended")
			if f.Severity == api.SeverityProblem || f.Check == "node" || strings.Contains(f.Cure, "requests.cpu") {
				t.Errorf("%s: %s; %s", f.Subject, f.Found, f.Cure)
			}
		}
	}
	if !paused {
		t.Error("no finding names the pause")
	}
}
