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
	s.waitResponse("/kvnet/v1/check", fmt.Sprint(`"nodesWithoutAgent":`, len(s.nodes())))
	s.startAgents(s.nodes())
	for _, node := range s.nodes() {
		s.waitTLSOnly(node)
	}
	s.waitComplete(s.nodes()...)
	s.eventually("all nodes have agents", func() error {
		status, body, err := s.Do(s.ctx, http.MethodGet, "/kvnet/v1/check", nil)
		if err == nil && (status != http.StatusOK || strings.Contains(string(body), "nodesWithoutAgent")) {
			err = fmt.Errorf("%d %s", status, body)
		}
		return err
	})
}
