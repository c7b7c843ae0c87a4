package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

const (
	ofProd = "peer: {namespaceSelector: {matchLabels: {env: prod}}, vmSelector: {matchLabels: {app: web}}}"
)

func groupWith(rules ...string) string {
	return teamYAML(team.KindSecurityGroup, "db", "{vmSelector: {}, ingress: [{"+strings.Join(rules, "}, {")+"}]}")
}

func policyWith(rules ...string) string {
	return teamYAML(team.KindFirewallPolicy, "apart", "{priority: 1, action: Deny, namespaceSelector: {}, egress: [{"+strings.Join(rules, "}, {")+"}]}")
}

func TestAPortHasTheLabelsOfItsVMAndNamespace(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	labels := func() string {
		stored := l.port("blue", "web-1").Labels
		return fmt.Sprint(stored.Namespace, " ", stored.VM["app"], " ", stored.VM == nil)
	}
	wantEqual(t, "labels", labels(), "map[team:blue] web false")
	l.apply("", namespaceYAML("blue", "{env: prod}"))
	l.apply("blue", instanceYAML("web-1", "app", "02:00:00:00:01:01", true, "labels: {app: db}"))
	wantEqual(t, "changed labels", labels(), "map[env:prod] db false")
	many := repeat(model.MaxLabels, func(i int) string { return fmt.Sprintf("l%d: x", i) })
	l.apply("blue", instanceYAML("web-1", "app", "02:00:00:00:01:01", true, "labels: {app: db, "+many+"}"))
	wantEqual(t, "too many labels", labels(), "map[env:prod]  true")
	wantEqual(t, "writes of a new leader", l.restart(), "0")
}

func TestAnInvalidPeerIsRefusedWithItsFieldAndCause(t *testing.T) {
	distinct := func(n int) (rules []string) {
		for i := range n {
			rules = append(rules, fmt.Sprintf("peer: {namespaceSelector: {matchLabels: {env: e%d}}}", i))
		}
		return rules
	}
	for manifest, cause := range map[string]string{
		groupWith("peer: {vmSelector: {}}"):                                                "ingress[0]: peer.namespaceSelector is missing",
		groupWith(ofProd + ", cidr: 10.0.0.0/8"):                                           "ingress[0]: peer excludes",
		groupWith("peer: {sameNamespace: true}"):                                           "ingress[0]: peer.namespaceSelector is missing",
		groupWith(distinct(model.MaxGroupPeerSelectors + 1)...):                            "17 distinct values of peer",
		policyWith("peer: {sameNamespace: true, namespaceSelector: {}}"):                   "egress[0]: peer.sameNamespace excludes namespaceSelector",
		policyWith("peer: {sameNamespace: false}"):                                         "egress[0]: peer.namespaceSelector is missing",
		policyWith(ofProd + ", except: [10.0.0.0/8]"):                                      "egress[0]: peer excludes",
		groupWith(ofProd, "peer: {namespaceSelector: {matchLabels: {env: 'a b'}}}"):        "ingress[1].peer.namespaceSelector: label selector",
		policyWith("peer: {sameNamespace: true, vmSelector: {matchLabels: {app: 'a b'}}}"): "egress[0].peer.vmSelector: label selector",
		policyWith("peer: "): "egress[0].peer",
		policyWith("peer: {namespaceSelector: {}, vmSelector: }"):   "egress[0].peer",
		policyWith(distinct(model.MaxFirewallPeerSelectors + 1)...): "65 distinct values of peer",
	} {
		l := newTeamLab(t)
		kind, namespace, path := team.KindFirewallPolicy, "", "apart"
		if strings.Contains(manifest, "SecurityGroup") {
			kind, namespace, path = team.KindSecurityGroup, "blue", "blue/db"
		}
		l.apply(namespace, manifest)
		if status := l.status(kind, path); !strings.Contains(status, cause) || !strings.Contains(status, "Invalid") {
			t.Errorf("%.200s\nhas the status %s, want %q", manifest, status, cause)
		}
		if db := l.db.Snapshot(); db.SecurityGroup("blue/db") != nil || db.FirewallPolicy("apart") != nil {
			t.Errorf("%.200s is stored", manifest)
		}
	}
}

func TestABlankPeerAdmitsNobody(t *testing.T) {
	for _, blank := range []string{"peer: ", "peer: {namespaceSelector: {}, vmSelector: }", "peer: {namespaceSelector: {matchLabels: }}"} {
		l := newTeamLab(t)
		l.apply("blue", groupWith(blank))
		if g := l.db.Snapshot().SecurityGroup("blue/db"); g != nil && len(g.Rules) > 0 {
			t.Errorf("%q gives the rules %+v", blank, g.Rules)
		}
	}
}

func TestAnEditThatRemovesAPartOfAPeerIsNamed(t *testing.T) {
	for _, with := range []func(...string) string{groupWith, policyWith} {
		spec := func(rule string) team.Spec { return manifestIn(t, "blue", with(rule))[0].Spec.Spec }
		for next, want := range map[string]string{
			"peer: {namespaceSelector: {matchLabels: {env: prod}}}":                "[0].peer.vmSelector's label app",
			"peer: {namespaceSelector: {}, vmSelector: {matchLabels: {app: web}}}": "[0].peer.namespaceSelector's label env",
			strings.Replace(ofProd, "prod", "test", 1):                             "",
		} {
			if got := strings.Join(team.LostRestrictions(spec(ofProd), spec(next)), ", "); !strings.HasSuffix(got, want) || (got == "") != (want == "") {
				t.Errorf("%s has lost %q, want %q", with(next), got, want)
			}
		}
	}
}

func TestNoStatusTellsWhatAPeerSelects(t *testing.T) {
	l := newTeamLab(t)
	l.peerBlueAndRed()
	l.apply("blue", instanceYAML("db", "app", "02:00:00:00:01:01", true, "labels: {}"), groupWith(ofProd))
	l.apply("", namespaceYAML("red", "{env: prod}"))
	l.apply("red", instanceYAML("vm", "app", "02:00:00:00:02:01", true, "labels: {}"))
	selecting := l.status(team.KindSecurityGroup, "blue/db")
	l.apply("red", instanceYAML("vm", "app", "02:00:00:00:02:01", true, webLabel))
	wantEqual(t, "the status of the selecting group", l.status(team.KindSecurityGroup, "blue/db"), selecting)

	selected := fmt.Sprint(l.dump("red"))
	l.apply("blue", groupWith("peer: {namespaceSelector: {}}"))
	wantEqual(t, "the objects of the selected team", fmt.Sprint(l.dump("red")), selected)
}

func TestARuleWithAPeerIsReadyOnceAllPortsHaveLabels(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	old := *l.port("blue", "web-1")
	old.Labels = nil // as v0.11.0 has stored it
	in, upgraded := l.latest(), l.db.Snapshot().Fork()
	if err := upgraded.Apply(in.DB.Revision()+1, []state.Event{{Kind: old.Kind(), Key: old.Key(), Object: &old}}); err != nil {
		t.Fatal(err)
	}
	in.DB = upgraded.Snapshot()
	for _, manifest := range []string{groupWith(ofProd), policyWith(ofProd)} {
		o := manifestIn(t, "blue", manifest)[0].Spec
		if waits, ready := in.Translator().Translate(o).Problems, l.latest().Translator().Translate(o).Problems; len(waits) != 1 || len(ready) != 0 {
			t.Errorf("%s has the problems %v while a port lacks labels, and %v afterwards", o.Kind, waits, ready)
		}
	}
}

func TestWithdrawingDiscoverableEndsOnlyThat(t *testing.T) {
	discoverable := strings.Replace(toBlue, "key:", "discoverable: true, key:", 1)
	for how, manifest := range map[string]string{"an edit": edgeYAML("", toBlue), "an invalid edit": edgeYAML("routeExternal: true", toBlue)} {
		l := newTeamLab(t)
		l.addBlue()
		l.addRed(discoverable)
		l.wantStatus(team.KindRouter, "blue/edge", `"fd00:50::/64"],"discoverable":true}`)
		if status := l.status(team.KindRouter, "red/edge"); strings.Contains(status, "discoverable") {
			t.Errorf("one team's consent shows as the other's: %s", status)
		}
		l.apply("red", manifest)
		if got := handlers.PeeringStatusOf(l.db.Snapshot().View, "blue/edge", "red/edge"); !got.Active || got.Discoverable {
			t.Errorf("after %s the peering is %+v", how, got)
		}
	}
}

func sliceYAML(name, port string, endpoints ...string) string {
	return fmt.Sprintf(`{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: %s, labels: {kubernetes.io/service-name: nodes}},
  ports: [{name: http, port: %s}], endpoints: [%s]}`, name, port, strings.Join(endpoints, ", "))
}

func TestAServiceWithoutASelectorTakesTheEndpointsOfItsNamespace(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.apply("red", teamYAML(team.KindNetwork, "app", "{cidr: 10.99.0.0/24}"), instanceYAML("vm", "app", "02:00:00:00:02:01", true, webLabel))
	first, second, foreign := l.port("blue", "web-1").IP, l.port("blue", "web-2").IP, l.port("red", "vm").IP
	endpoint := func(ip fmt.Stringer, conditions string) string {
		return fmt.Sprintf("{addresses: [%s], conditions: {%s}}", ip, conditions)
	}
	members := func() string {
		lb := l.balancer("nodes")
		return fmt.Sprint(lb.Members, *lb.Rules[0].TargetPort)
	}
	l.apply("blue", serviceYAML("nodes", "", "ports: [{name: http, port: 80, targetPort: 8080}]"))
	l.wantStatus(team.KindService, "blue/nodes", "a ready endpoint in its EndpointSlices")

	l.apply("red", sliceYAML("strange", "1", endpoint(first, "")))
	wantEqual(t, "with a slice of another namespace", members(), "[] 8080")
	l.apply("blue", sliceYAML("a", "30080", endpoint(first, ""), endpoint(second, "ready: false"), endpoint(foreign, "ready: true")))
	wantEqual(t, "members", members(), fmt.Sprintf("[%s] 30080", first))
	l.wantStatus(team.KindService, "blue/nodes", "endpoint "+foreign.String()+" is ignored")
	wantEqual(t, "writes of a new leader", l.restart(), "0")

	l.apply("blue", sliceYAML("b", "30081", endpoint(second, "")))
	wantEqual(t, "with another port", members(), fmt.Sprintf("[%s] 30080", first))
	l.wantStatus(team.KindService, "blue/nodes", "EndpointSlice b is ignored: it has the ports [30081]")
	l.delete(source.EndpointSlices, "blue/a")
	wantEqual(t, "without the first slice", members(), fmt.Sprintf("[%s] 30081", second))

	l.apply("blue", instanceYAML("web-2", "app", "02:00:00:00:01:02", false, webLabel))
	wantEqual(t, "with a listed VM that is not ready", members(), "[] 30081")
	l.apply("blue", instanceYAML("web-2", "app", "02:00:00:00:01:02", true, webLabel))

	for _, mistake := range []string{"name: htp", "name: http, protocol: UDP"} {
		l.apply("blue", strings.Replace(sliceYAML("b", "30081", endpoint(second, "")), "name: http", mistake, 1))
		wantEqual(t, "with "+mistake, members(), "[] 8080")
		l.wantStatus(team.KindService, "blue/nodes", "EndpointSlice b is ignored: it has no TCP port named")
	}
}
