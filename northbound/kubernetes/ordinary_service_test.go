package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func ordinaryYAML(spec string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: plain}, spec: {selector: {app: web}, %s}}", spec)
}

// withPodNetwork is a VM of blue/app that has an interface in the pod network too.
func withPodNetwork(meta string) string {
	return strings.Replace(instanceYAML("web-1", "app", macOf(1), true, meta), "networks: [", "networks: [{name: default, pod: {}}, ", 1)
}

func (l *teamLab) wantUnreachable(when, want string) {
	l.t.Helper()
	got := unreachableVMs(l.latest(), l.latest().At(source.TeamKinds[team.KindService], "blue/plain"))
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		l.t.Errorf("%s: the event is %q, want %q", when, got, want)
	}
}

// storeDecision writes a status as the leader does. It lasts until the test ends.
func (l *teamLab) storeDecision(o model.Object) {
	l.t.Helper()
	replace := func(next model.Object) {
		ctx := context.Background() // that of the test ends before its cleanup
		revision, err := engine.Decide(ctx, engine.term, []store.Decision{{Old: l.db.Snapshot().Get(o.Kind(), o.Key()), New: next}})
		if err == nil {
			err = l.db.WaitRevision(ctx, revision)
		}
		if err != nil {
			l.t.Fatal(err)
		}
	}
	if l.db.Snapshot().Get(o.Kind(), o.Key()) == nil {
		l.t.Cleanup(func() { replace(nil) })
	}
	replace(o)
}

// enforceGroups stores what the leader decides by default.
func (l *teamLab) enforceGroups() {
	l.storeDecision(&model.Policy{SecurityGroups: model.SecurityGroupsOn})
}

func TestAnOrdinaryServiceSaysWhyItDoesNotReachItsVMs(t *testing.T) {
	l := newTeamLab(t)
	l.enforceGroups()
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), ordinaryYAML("ports: [{port: 80, targetPort: 8080}]"))
	l.wantUnreachable("without a VM", "")
	l.apply("red", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), vmYAML("web-1", "app", 2, ""))
	l.wantUnreachable("with another namespace's VM", "")
	l.apply("blue", vmYAML("web-1", "app", 1, ""))
	l.wantUnreachable("at first", "set clusterIngress: true")

	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, clusterIngress: true}"))
	if config := l.latest().At(source.NetworkDefinitions, "blue/app").Plugin; !config.ClusterIngress {
		t.Errorf("the definition has %s", config.Text)
	}
	l.apply("blue", teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, ingress: [{}, {protocol: TCP, port: 80, cluster: true}]}"))
	l.wantUnreachable("with other rules", "{protocol: TCP, port: 8080, cluster: true}")
	l.apply("blue", teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, ingress: [{protocol: TCP, port: 8000, endPort: 8099, cluster: true}]}"))
	l.wantUnreachable("with the rule", "")

	p := l.port("blue", "web-1")
	bound := model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, Interface: "kv1"}
	l.storeDecision(new(bound))
	l.wantUnreachable("in an older pod", "restart or migrate it")
	bound.ClusterIngress = "kv2"
	l.storeDecision(new(bound))
	l.wantUnreachable("in a new pod", "")

	l.apply("blue", instanceYAML("web-1", "app", macOf(1), true, "labels: {app: web, istio.io/dataplane-mode: ambient}"))
	l.wantUnreachable("in a mesh", "Istio's ambient mode intercepts")
	l.apply("blue", ordinaryYAML("ports: [{port: 80, targetPort: 15021}]"))
	l.wantUnreachable("with a port of the sidecar", "choose another targetPort")
	l.apply("blue", ordinaryYAML("ports: [{port: 8080, protocol: SCTP}]"))
	l.wantUnreachable("with SCTP", "only TCP and UDP")
	l.apply("blue", ordinaryYAML("ports: [{port: 8080}], ipFamilies: [IPv6]"))
	l.wantUnreachable("with IPv6", "only IPv4")
	l.apply("blue", withPodNetwork(webLabel))
	l.wantUnreachable("on the pod network", "")
}

func TestAGroupNamesAnInterfaceThatItDoesNotCover(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), vmYAML("web-1", "app", 1, ""),
		teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, ingress: []}"))
	wantEqual(t, "events", l.events(), "<nil>")
	l.apply("blue", withPodNetwork(webLabel))
	if events := l.events(); !strings.Contains(events, `does not cover interface "default" of VM web-1`) {
		t.Errorf("events: %s", events)
	}
	l.apply("blue", withPodNetwork("annotations: {kvnet.io/ignore-warnings: 'AsymmetricRouting, UncoveredInterface'}"))
	wantEqual(t, "events with the annotation", l.events(), "<nil>")
	wantEqual(t, "what trace is told", l.port("blue", "web-1").ForeignInterfaces, "[default]")
}

func TestBadClusterFieldsAreInvalid(t *testing.T) {
	l := newTeamLab(t)
	for _, c := range []struct {
		kind       team.Kind
		spec, want string
	}{
		{team.KindSecurityGroup, "{vmSelector: {}, egress: [{cluster: true}]}", "egress[0]: cluster is for ingress rules"},
		{team.KindSecurityGroup, "{vmSelector: {}, ingress: [{cluster: true, cidr: 10.0.0.0/8}]}", "ingress[0]: cluster excludes cidr"},
		{team.KindSecurityGroup, "{vmSelector: {}, ingress: [{cluster: true, protocol: ICMP}]}", "ingress[0]: cluster needs the protocol TCP or UDP"},
		{team.KindNetwork, "{cidr: 198.18.0.0/15, clusterIngress: true}", "clusterIngress needs 198.19.255.0/30"},
		{team.KindNetwork, "{cidr: 10.0.0.0/24, dnsDomain: a..b}", `dnsDomain "a..b" is not a domain name`},
	} {
		o := manifestIn(t, "blue", teamYAML(c.kind, "bad", c.spec))[0]
		if o.Err == nil || !strings.Contains(o.Err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.spec, o.Err, c.want)
		}
		l.set(o)
		l.drain()
		wantEqual(t, "stored", l.dump("blue"), "map[]")
	}
}

func TestTheDefaultLoadBalancerServesOnlyServicesOfVMs(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	apply := func(selector string, byDefault bool) {
		o := manifestIn(t, "blue", strings.Replace(ordinaryYAML("type: LoadBalancer, ports: [{port: 80}]"), "app: web", selector, 1))[0]
		if byDefault {
			o.ServeByDefault()
		}
		l.set(o)
		l.drain()
	}
	served := func() bool { return l.db.Snapshot().LoadBalancer("blue/plain") != nil }
	apply("app: web", false)
	wantEqual(t, "without the setting", served(), "false")
	l.wantUnreachable("without the setting", "defaultLoadBalancer")
	apply("app: pods", true)
	wantEqual(t, "for pods", served(), "false")
	wantEqual(t, "their status", l.status(team.KindService, "blue/plain"), "null")

	apply("app: later", true)
	l.apply("blue", instanceYAML("later", "app", macOf(9), true, "labels: {app: later}"))
	wantEqual(t, "with a VM", served(), "true")
	l.wantUnreachable("with a VM", "")
	l.delete(source.Instances, "blue/later")
	wantEqual(t, "after the VM", served(), "true")

	apply("app: web", false)
	wantEqual(t, "after the setting", served(), "false")
	o := l.latest().At(source.TeamKinds[team.KindService], "blue/plain")
	o.Allocated.VIP.Address = netip.MustParseAddr("10.10.0.9")
	o.RawStatus = json.RawMessage(`{"conditions":[{"type":"Ready"}],"loadBalancer":{"ingress":[{"ip":"203.0.113.100"}]}}`)
	wantEqual(t, "its status", l.status(team.KindService, "blue/plain"), `{"conditions":[],"loadBalancer":{"ingress":null}}`)
}
