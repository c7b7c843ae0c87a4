package cli

import (
	"strings"
	"testing"
)

// Without the field, the rule would match everybody.
func TestAFileWithAPeerIsRefused(t *testing.T) {
	const rules = `rules: [{direction: ingress, peer: "namespaces with env=prod"}]`
	for _, manifest := range []string{
		"firewall-policies: [{name: p, priority: 7, action: Allow, " + rules + "}]",
		"security-groups: [{id: g, name: g, " + rules + "}]",
	} {
		if _, err := ReadManifest([]string{"-"}, strings.NewReader(manifest), nil); err == nil || !strings.Contains(err.Error(), "peer is read-only") {
			t.Errorf("%s gets %v", manifest, err)
		}
	}
}
