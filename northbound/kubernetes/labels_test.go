package kubernetes

import (
	"fmt"
	"slices"
	"testing"

	"kvnet/northbound/kubernetes/internal/team"
)

func TestARunningVMFollowsTheLabelsOfItsTemplate(t *testing.T) {
	l := newTeamLab(t)
	managing := func(manager, key string) string {
		return fmt.Sprintf(`{manager: %s, operation: Update, fieldsType: FieldsV1, fieldsV1: {"f:metadata": {"f:labels": {".": {}, "f:%s": {}}}}}`, manager, key)
	}
	instance := guest{name: "vm", network: "app", meta: "labels: {app: web, team: own, kubevirt.io/nodeName: w1}, managedFields: [" +
		managing("virt-controller", "app") + ", " + managing("virt-controller", "kubevirt.io/nodeName") + ", " + managing("kubectl-label", "team") + "]"}
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), instance.instance(runningOn("w1", macOf(1))),
		serviceYAML("web", "", "ports: [{port: 80}], selector: {app: web}"))
	for name, selector := range map[string]string{"web": "app: web", "db": "app: db", "own": "team: own", "node": "kubevirt.io/nodeName: w1"} {
		l.apply("blue", teamYAML(team.KindSecurityGroup, name, "{ingress: [], egress: [], vmSelector: {matchLabels: {"+selector+"}}}"))
	}
	l.apply("", teamYAML(team.KindFirewallPolicy, "quarantine", `{priority: 1, action: Deny, namespaceSelector: {}, vmSelector: {matchLabels: {suspect: "yes"}}, egress: [{}]}`))

	for _, c := range []struct {
		template string
		groups   []string
		members  int
		policies []string
	}{
		{"app: web", []string{"blue/node", "blue/own", "blue/web"}, 1, nil},
		{`app: web, suspect: "yes"`, []string{"blue/node", "blue/own", "blue/web"}, 1, []string{"quarantine"}},
		{"app: db, team: other", []string{"blue/db", "blue/node", "blue/own"}, 0, nil},
		{"", []string{"blue/node", "blue/own"}, 0, nil},
	} {
		l.apply("blue", guest{name: "vm", network: "app", meta: "labels: {" + c.template + "}"}.machine())
		p := l.port("blue", "vm")
		groups, members := slices.Sorted(slices.Values(p.SecurityGroups)), len(l.balancer("web").Members)
		if !slices.Equal(groups, c.groups) || members != c.members || !slices.Equal(p.FirewallPolicies, c.policies) {
			t.Errorf("got the groups %v, %d members and the policies %v, want %+v", groups, members, p.FirewallPolicies, c)
		}
	}
}
