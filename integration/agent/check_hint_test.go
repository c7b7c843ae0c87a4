package agent

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
)

func TestCheckCountsTheNodesWithoutAnAgent(t *testing.T) {
	harness.Long(t)
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen)
	s.waitResponse("/kvnet/v1/check", fmt.Sprint(`"nodesWithoutAgent":`, len(s.Nodes())))
	s.StartAgentsOn(s.Nodes())
	for _, node := range s.Nodes() {
		s.WaitTLSOnly(node)
	}
	s.waitComplete(s.Nodes()...)
	s.Eventually("all nodes have agents", func() error {
		status, body, err := s.Do(s.Ctx, http.MethodGet, "/kvnet/v1/check", nil)
		if err == nil && (status != http.StatusOK || strings.Contains(string(body), "nodesWithoutAgent")) {
			err = fmt.Errorf("%d %s", status, body)
		}
		return err
	})
}
