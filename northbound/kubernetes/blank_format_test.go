package kubernetes

import (
	"encoding/json"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/internal/test/testsample"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// applyExport applies a sample as the output of kubectl get. That replaces the manifest in its annotation, so
// only the status still has the blank keys.
func (l *teamLab) applyExport(kind *source.Kind, sample string) {
	var u unstructured.Unstructured
	l.must(json.Unmarshal(testsample.Read(l.t, "testdata/format-1/"+sample), &u))
	u.SetAnnotations(nil)
	export, err := u.MarshalJSON()
	l.must(err)
	u.SetAnnotations(map[string]string{"kubectl.kubernetes.io/last-applied-configuration": string(export)})
	raw, err := u.MarshalJSON()
	l.must(err)
	o, err := kind.Read(raw)
	l.must(err)
	l.set(o)
	l.drain()
}

// Each group has a whole rule for port 80. The rules for ports 22 and 25 have a blank peer.
func TestAReleasedStatusKeepsBlankRulesClosed(t *testing.T) {
	l := newTeamLab(t)
	l.applyExport(source.TeamKinds[team.KindSecurityGroup], "blank-team-security-group.json")
	l.applyExport(source.SecurityGroups, "blank-security-group.json")
	l.applyExport(source.SecurityGroupRules, "blank-security-group-rule.json")

	for _, group := range []string{"blue/ssh", "g"} {
		wantEqual(t, "the ports of group "+group, l.firstPorts(group), "[80]")
	}
}
