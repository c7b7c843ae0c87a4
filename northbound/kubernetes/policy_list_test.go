package kubernetes

import (
	"fmt"
	"testing"

	"kvnet/northbound/kubernetes/internal/team"
)

func denyListYAML(egress string) string {
	return teamYAML(team.KindFirewallPolicy, "list", "{priority: 1, action: Deny, namespaceSelector: {}, egress: ["+egress+"]}")
}

func TestAPolicyTakesAListAsItIsPublished(t *testing.T) {
	l := newTeamLab(t)
	for _, c := range []struct{ rule, want string }{
		{"{cidrs: [192.0.2.7, '2001:DB8::7']}", "[192.0.2.7/32 [] 2001:db8::7/128 []]"},
		{"{cidrs: [198.51.100.0/24, 10.0.0.0/8], except: [10.0.0.0/8]}", "[198.51.100.0/24 []]"},
		{"{cidrs: [10.0.0.0/8, 10.1.1.1, 'fd00::/8', 192.0.2.7], except: [10.0.0.0/9, 10.128.0.0/9, 'fc00::/7']}", "[192.0.2.7/32 []]"},
		{"{cidrs: [192.0.2.0/24, 192.0.2.7], except: [192.0.2.7/32]}", "[192.0.2.0/24 [192.0.2.7/32]]"},
		{"{cidrs: [198.51.100.0/24], except: [192.0.2.7/32, 'fc00::/7']}", "[198.51.100.0/24 []]"},
		{"{cidrs: [10.0.0.0/8], except: [10.0.0.0/8]}", "[198.51.100.0/24 []]"}, // the last valid version
	} {
		l.apply("", denyListYAML(c.rule))
		p := l.db.Snapshot().FirewallPolicy("list")
		if p == nil {
			t.Fatalf("%s is not stored", c.rule)
		}
		var got []string
		for _, r := range p.Rules {
			got = append(got, fmt.Sprint(r.RemoteIPPrefix, r.Except))
		}
		wantEqual(t, c.rule, got, c.want)
	}
}

func TestAWarningNamesItsEntryAfterSkippedOnes(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", denyListYAML("{cidrs: [10.0.0.1, 10.0.0.2, 0.0.0.0/32], except: [10.0.0.0/8]}, {cidr: '::/128'}"))
	l.wantStatus(team.KindFirewallPolicy, "list", "egress[0].cidrs[2] 0.0.0.0/32 matches no host", "egress[1].cidr ::/128 matches no host")
}
