package model

import (
	"strings"
	"testing"

	"kvnet/internal/fieldtext"
)

func TestAStoredRuleWithPortsAndNoProtocolGetsAWarning(t *testing.T) {
	for ports, want := range map[[2]int32]string{
		{22, 22}:   "applies to TCP and UDP",
		{22, 0}:    "has no effect",
		{0, 0}:     "",
		{1, 65535}: "",
	} {
		g := SecurityGroup{Rules: []SecurityGroupRule{{Direction: "ingress", PortRangeMin: &ports[0], PortRangeMax: &ports[1]}}}
		if got := strings.Join(fieldtext.Strings(LintRules(&g)), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("ports %v: got %q, want %q", ports, got, want)
		}
	}
}
