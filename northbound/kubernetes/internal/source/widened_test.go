package source

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"kvnet/northbound/kubernetes/internal/team"
)

func TestOnlyARemovedKeyWidensARule(t *testing.T) {
	read := func(rules string) *Object {
		raw, err := yaml.YAMLToJSON([]byte("spec: {" + rules + "}"))
		if err != nil {
			t.Fatal(err)
		}
		return &Object{rules: findBlanks(TeamKinds[team.KindSecurityGroup], raw, "").allRules}
	}
	for _, c := range []struct{ old, next, want string }{
		{"ingress: [{port: 22, cidr: a}]", "ingress: [{port: 22}]", "ingress[0].cidr"},
		{"egress: [{protocol: TCP, port: 22}]", "egress: [{}]", "egress[0].protocol egress[0].port"},
		{"ingress: [{port: 22, cidr: null}]", "ingress: [{port: 22}]", "ingress[0].cidr"},
		{"ingress: [{cluster: false}]", "ingress: [{}]", "ingress[0].cluster"},
		{"ingress: [{port: 22, network: a}]", "ingress: [{port: 23}]", "ingress[0].network"},
		{"ingress: [{port: 80}, {port: 22, cidr: a}]", "ingress: [{port: 22}]", "ingress[0].cidr"},
		{"ingress: [{port: 22, cidr: a}]", "ingress: [{port: 80, cidr: b}, {port: 22}]", "ingress[1].cidr"},
		{"ingress: [{port: 22, cidr: a}]", "ingress: [{port: 22, cidr: null}]", ""},
		{"ingress: [{port: 22, cidr: a}]", "ingress: [{port: 22, network: a}]", ""},
		{"ingress: [{port: 22, cidr: a}]", "ingress: [{port: 80}, {port: 22, cidr: a}]", ""},
		{"ingress: [{port: 22, cidr: a}]", "egress: [{port: 22}]", ""},
		{"ingress: [{port: 80}, {port: 22, cidr: a}]", "ingress: [{port: 81}, {port: 22, cidr: b}]", ""},
	} {
		if got := strings.Join(LostFromRules(read(c.old), read(c.next)), " "); got != c.want {
			t.Errorf("from %s to %s: got %q, want %q", c.old, c.next, got, c.want)
		}
	}
}
