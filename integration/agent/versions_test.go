package agent

import (
	"fmt"
	"os"
	"testing"

	"kvnet/integration/internal/released"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

func TestReleasedAndNewAgentsAndServersWorkTogether(t *testing.T) {
	earlier := released.Last(t)
	current, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	for name, ofServer := range map[string]string{"released server": earlier, "new server": current} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSiteWithBinary(t, func() (string, error) { return ofServer, nil }, lab.BareConfig{Workers: 2}, 1, agentListen, tlsOnly)
			s.StartAgentsOn(s.Nodes())
			s.waitComplete(s.Nodes()...)
			a := s.Agents[w1]
			s.NoError(os.Remove(a.Path("token"))) // each agent must use the state of the one before
			for i, ofAgent := range []string{earlier, current, earlier} {
				a.Kill()
				s.Binary = ofAgent // the server keeps running
				a.Start()
				a.WaitPage("/readyz", "")
				added := s.addTenant(i + 1)
				s.addNames(added, internet)
				s.waitAgentAnswers(added)
				s.setField("security-group", fmt.Sprint("net", added.segment), "audit", true)
				logged := &loggedSite{site: s, red: added, sourcePort: 10000 * added.segment}
				logged.waitLogging()
				logged.waitDenialShown(s.Server, 161)
				s.NoError(probe.Ping(s.Within(timeout), added.vm1.NS, vm2IP))
			}
		})
	}
}
