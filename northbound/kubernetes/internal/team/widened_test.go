package team

import (
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestOnlyARemovedRestrictionWidens(t *testing.T) {
	const red = "{namespaceSelector: {matchLabels: {team: red}}}"
	for _, c := range []struct {
		kind            Kind
		old, next, want string
	}{
		{KindNetwork, red, "{namespaceSelector: {}}", "the label team of namespaceSelector"},
		{KindNetwork, red, "{}", ""},
		{
			KindNetwork, "{namespaceSelector: {matchLabels: {team: red}, matchExpressions: [{key: team, operator: Exists}]}}",
			"{namespaceSelector: {matchLabels: null, matchExpressions: [{key: team, operator: Exists}]}}", "the label team of namespaceSelector",
		},
		{KindFirewallPolicy, "{action: Deny, ingress: [{}], egress: [{}]}", "{action: Deny, ingress: [{}]}", "the Deny of egress"},
		{KindFirewallPolicy, "{action: Allow, ingress: [{}], egress: [{}]}", "{action: Allow, ingress: [{}]}", ""},
		{KindProviderNetwork, red, "{namespaceSelector: {matchExpressions: [{key: team, operator: In, values: [red]}]}}", ""},
		{KindFirewallPolicy, "{vmSelector: {matchLabels: {app: db}}}", "{}", "the label app of vmSelector"},
		{KindFirewallPolicy, "{egress: [{port: 1}, {port: 2, cidr: '::/1'}]}", "{egress: [{port: 1}, {}]}", "egress[1].port, egress[1].cidr"},
		{KindFirewallPolicy, "{egress: [{port: 1}, {cidr: '::/1'}]}", "{egress: [{cidr: '::/1'}, {port: 1}, {protocol: UDP}]}", ""},
		{KindFirewallPolicy, "{ingress: [{cidr: '::/1'}]}", "{ingress: [{cidrs: ['::/1', 10.0.0.0/8]}]}", ""},
	} {
		read := func(text string) Spec {
			spec := newSpec(c.kind)
			if err := yaml.Unmarshal([]byte(text), spec); err != nil {
				t.Fatal(err)
			}
			return spec
		}
		if got := strings.Join(LostRestrictions(read(c.old), read(c.next)), ", "); got != c.want {
			t.Errorf("from %s to %s: got %q, want %q", c.old, c.next, got, c.want)
		}
	}
}
