package kubelets

import (
	"regexp"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

func TestOnlyAttachPodsLetsTheServersReadPods(t *testing.T) {
	tools := testcluster.Tools(t)
	// With --reuse-values, an upgrade from an earlier release lacks the value.
	for flags, want := range map[string]bool{"": false, "--set attachPods=null": false, "--set attachPods=true": true} {
		got := tools.Run(t, render+flags)
		if regexp.MustCompile(`resources: .*\bpods\b`).MatchString(got) != want || strings.Contains(got, "KVNET_ATTACH_PODS") != want {
			t.Errorf("%q: want the role and the setting: %t", flags, want)
		}
	}
}
