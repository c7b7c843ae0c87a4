package agent

import (
	"fmt"
	"slices"
	"testing"

	"kvnet/integration/internal/browser"
	"kvnet/northbound/api"
)

func TestTheStatusPageShowsADeniedConnection(t *testing.T) {
	browser.Need(t)
	const closedPort = 4444
	s := newLoggedSite(t, 1)
	s.Eventually("the agent's report", func() error {
		s.send(s.red.vm2, vm1IP, closedPort, 1).Close()
		var traffic api.Traffic
		s.read("/kvnet/v1/traffic/port/"+s.red.mac(1), &traffic)
		if !slices.ContainsFunc(traffic.Connections, func(c api.LoggedConnection) bool { return c.Port == closedPort }) {
			return fmt.Errorf("it has only %+v", traffic.Connections)
		}
		return nil
	})
	browser.Run(s.Ctx, t, s.Servers[0], "an agent has reported a denied connection")
}
