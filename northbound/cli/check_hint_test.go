package cli

import (
	"strings"
	"testing"

	"kvnet/northbound/api"
)

func TestCheckSendsNobodyToANodeWithAnAgent(t *testing.T) {
	for without := range 2 {
		if text := findingsText(api.Checkup{NodesWithoutAgent: without}); strings.Contains(text, "on that node") != (without > 0) {
			t.Errorf("with %d nodes without an agent:\n%s", without, text)
		}
	}
}
