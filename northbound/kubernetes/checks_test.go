package kubernetes

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// lastingEvents returns the events that the objects get if nothing changes.
func (l *teamLab) lastingEvents() (events []kubeevent.Event) {
	for _, k := range source.Kinds {
		for _, o := range l.latest().All(k) {
			if o.Complaint() != "" {
				events = append(events, eventAbout(o, complaintReason(o), o.Complaint()))
			}
			for _, r := range evaluate(o, l.statusInput(o)).reminders {
				if r.text != "" && r.reason != reasonWaiting {
					events = append(events, eventAbout(o, r.reason, r.text))
				}
			}
			events = append(events, vmAdvice(l.latest(), o)...)
		}
	}
	for _, err := range l.errs {
		for _, f := range source.Findings(err) {
			events = append(events, eventOf(f))
		}
	}
	return events
}

// told has a line for each of the lastingEvents.
func (l *teamLab) told() string {
	var out strings.Builder
	for _, e := range l.lastingEvents() {
		fmt.Fprintf(&out, "%s %s: %s: %s\n", e.Kind, path.Join(e.Namespace, e.Name), e.Reason, e.Text)
	}
	return out.String()
}

// checkExample is described in its file.
type checkExample struct {
	Check, Says, Needs string
	Objects            []unstructured.Unstructured
}

// applyAsKubectl keeps the manifest in an annotation, and drops the keys without a value.
func (l *teamLab) applyAsKubectl(u *unstructured.Unstructured, ignored string) {
	u = u.DeepCopy()
	if !slices.Contains([]string{"ProviderNetwork", "FirewallPolicy", "EVPNInstance", "Node", "VirtualRouter"}, u.GetKind()) && u.GetAPIVersion()+u.GetKind() != "kubevirt.io/v1FloatingIP" {
		u.SetNamespace("blue")
	}
	written, err := u.MarshalJSON()
	l.must(err)
	annotations := map[string]string{"kubectl.kubernetes.io/last-applied-configuration": string(written)}
	maps.Copy(annotations, u.GetAnnotations())
	annotations[warning.IgnoreAnnotation] += "," + ignored
	u.SetAnnotations(annotations)
	raw, err := u.MarshalJSON()
	l.must(err)
	l.apply("", regexp.MustCompile(`"\w+":null,?`).ReplaceAllString(string(raw), ""))
}

// observe adds what an example needs and no manifest can say.
func (l *teamLab) observe(need string) {
	host := func(h model.Host) {
		h.Hostname = "gw1"
		l.db.HostsObserved([]state.Observation{{Hostname: "gw1", Host: &h}})
		l.t.Cleanup(func() { l.db.HostsObserved([]state.Observation{{Hostname: "gw1"}}) })
	}
	elect := func() {
		r := l.db.Snapshot().Router("blue/edge")
		l.storeDecision(&model.RouterStatus{Name: r.Name, Life: r.Created, Gateway: "gw1", PeerIP: r.Peer.IP, PeerMAC: upstreamMAC, PeerWrite: r.Peer.Write})
	}
	switch p := l.port("blue", "web"); need {
	case "", "the namespace blue":
	case "groups off":
		l.storeDecision(&model.Policy{SecurityGroups: model.SecurityGroupsOff})
	case "port security off":
		l.storeDecision(&model.Policy{SecurityGroups: model.SecurityGroupsOn})
	case "a guest":
		l.storeDecision(&model.PortStatus{MAC: p.MAC, Life: p.Created, NetworkID: p.NetworkID, Interface: "tap0", Declined: p.IP})
	case "an incomplete copy":
		l.db.CopyFailureObserved(model.CopyFailure{MAC: p.MAC, PortCreated: p.Created, Target: "w1", Cause: "no agent of node w2 sent them"})
	case "an underlay":
		host(model.Host{Agent: model.AgentReport{DataInterface: "eth0", MTUs: []model.InterfaceMTU{{Name: "eth0", MTU: 1500}}}})
	case "a userspace datapath":
		for n := range l.db.Snapshot().Workers() {
			l.storeDecision(&model.NodeStatus{Hostname: n.Hostname, Life: n.Created, State: model.NodeComplete})
		}
	case "a node that was read":
		podLab{teamLab: l}.connect()
	case "a pod's interface":
		podLab{l, map[string]model.Interface{}}.plug("blue/web/net1")
	case "a route that the plugin omits":
		pods := podLab{l, map[string]model.Interface{}}
		pods.plug("blue/web/net1")
		pods.omitRoutes("blue/web/net1", "10.244.0.0/16")
	case "a failing member":
		for lb := range l.db.Snapshot().LoadBalancers() {
			l.storeDecision(&model.LoadBalancerStatus{Name: lb.Name, Life: lb.Created, Health: []model.MemberHealth{{IP: p.IP, State: model.MemberDown}}})
		}
	case "a broken host":
		elect()
		host(model.Host{EgressFault: model.EgressFault{Cause: "it has no default route"}})
	case "a lost gateway":
		elect()
		id := l.db.Snapshot().Node("gw1").GatewayDPID()
		l.db.SwitchConnected(model.Switch{DPID: id}, nil)
		l.db.SwitchDisconnected(id, "closed")
	default:
		l.t.Fatalf("no example can have %s", need)
	}
	l.drain()
}

func TestEachCheckHasAnExampleThatGetsItsEvent(t *testing.T) {
	var all struct{ Examples []checkExample }
	if err := yaml.Unmarshal([]byte(file(t, "checks/examples.yaml")), &all); err != nil {
		t.Fatal(err)
	}
	for _, c := range diagnosis.Checks {
		if slices.ContainsFunc(all.Examples, func(e checkExample) bool { return e.Check == c.Name }) == (c.NotInKubernetes != "") {
			t.Errorf("%s needs either an example or NotInKubernetes", c.Name)
		}
	}
	for _, e := range all.Examples {
		t.Run(e.Check, func(t *testing.T) { tryExample(t, e) })
	}
}

func tryExample(t *testing.T, e checkExample) {
	l := newTeamLab(t)
	if e.Needs != "" { // which would outlast the test in the shared store
		l = newRestoreLab(t).teamLab
	}
	l.storeDecision(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	l.apply("", file(t, "nodes.yaml"))
	for _, u := range e.Objects {
		l.applyAsKubectl(&u, "")
	}
	l.observe(e.Needs)
	last := &e.Objects[len(e.Objects)-1]
	isTold := func() bool {
		return slices.ContainsFunc(l.lastingEvents(), func(x kubeevent.Event) bool {
			return x.Kind == last.GetKind() && x.Name == last.GetName() && strings.Contains(x.Text, e.Says) && strings.Contains(x.Reason+x.Text, e.Check)
		})
	}
	if !isTold() {
		t.Fatalf("no event says %q:\n%s", e.Says, l.told())
	}
	severity := diagnosis.Checks.Named(e.Check).Severity
	if o := l.latest().At(sourcetest.KindOf(t, last.Object), "blue/"+last.GetName()); o != nil && o.Spec != nil && severity == lint.Degraded {
		l.wantStatus(o.Spec.Kind, o.Path(), `"type":"Degraded","status":"True"`, e.Check)
	}
	l.applyAsKubectl(last, e.Check)
	if isTold() == (severity == lint.Advisory) {
		t.Errorf("the check is %s, and after %s the events are:\n%s", severity, warning.IgnoreAnnotation, l.told())
	}
	objects := l.latest().Snapshot
	if o := objects.At(sourcetest.KindOf(t, last.Object), "blue/"+last.GetName()); o != nil {
		if got := ignores(objects, o.Origin(), e.Check); got != (severity == lint.Advisory) {
			t.Errorf("the check is %s, and kvnet check leaves it out: %t", severity, got)
		}
	}
}

func TestWhatTheTableCallsRefusedIsNotStoredForATeam(t *testing.T) {
	network := func(name, spec string) string { return teamYAML(team.KindNetwork, name, spec) }
	router := func(name, spec string) string { return teamYAML(team.KindRouter, name, spec) }
	rule := func(rule string) string {
		return teamYAML(team.KindSecurityGroup, "bad", "{vmSelector: {}, ingress: ["+rule+"]}")
	}
	const outside = "{networks: [], external: outside, externalAddress: 203.0.113.100}"
	mac := `"allowedMacs":["` + macOf(1) + `"]`
	for name, objects := range map[string][]string{
		"ZeroLengthCIDR":       {network("bad", "{cidr: 0.0.0.0/0}")},
		"MisplacedIPv6":        {network("bad", "{cidr: 10.20.0.0/24, gateway: '2001:db8::1'}")},
		"NeedsExternalNetwork": {router("bad", "{networks: [app], routeExternal: true}")},
		"OverlappingNetworks":  {network("db", "{cidr: 10.10.0.0/16}"), router("bad", "{networks: [app, db]}")},
		"UnusableExternal":     {router("bad", "{networks: [app], external: outside, externalAddress: 192.0.2.9}")},
		"SeveralRouters":       {router("a", "{networks: [app]}"), router("bad", "{networks: [app]}")},
		"ExternalAddressInUse": {router("a", outside), router("bad", outside)},
		"IneffectiveRule":      {rule("{protocol: TCP, port: 80, endPort: 70}")},
		"MisleadingRule":       {rule("{port: 80}")},
		"IdleAllowedMAC":       {vmYAML("a", "app", 1, ""), vmYAML("bad", "app", 2, mac)},
		"ReservedAddress":      {router("a", "{networks: [app]}"), vmYAML("bad", "app", 1, asksFor("10.10.0.1"))},
		"MACInUse":             {vmYAML("a", "app", 1, asksFor("10.10.0.8")), vmYAML("bad", "app", 1, asksFor("10.10.0.9"))},
		"AddressInUse":         {vmYAML("a", "app", 1, asksFor("10.10.0.9")), vmYAML("bad", "app", 2, asksFor("10.10.0.9"))},
		"MisplacedFloatingIP": {
			router("a", "{networks: [app], external: outside}"), vmYAML("a", "app", 1, asksFor("10.10.0.9")),
			teamYAML(team.KindFloatingIP, "bad", "{vm: a, externalAddress: 10.10.0.8}"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTeamLab(t)
			for _, o := range append([]string{network("app", "{cidr: 10.10.0.0/24}")}, objects...) {
				l.apply("blue", o)
			}
			l.refused(l.told(), "blue/bad: ")
			db := l.db.Snapshot()
			for _, kind := range []model.Kind{model.KindNetwork, model.KindRouter, model.KindSecurityGroup, model.KindFloatingIP, model.KindPort} {
				for o := range db.Objects(kind) {
					for _, f := range (lint.Table{diagnosis.Checks.Named(name)}).Run(db, o, lint.Advisory) {
						t.Errorf("%s: %s", o.Key(), f)
					}
				}
			}
		})
	}
}

func TestARouterWithoutAWayOutIsReadyAndDegraded(t *testing.T) {
	l := newRestoreLab(t)
	l.apply("", strings.ReplaceAll(file(t, "nodes.yaml"), "external", model.NodeEgress))
	l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [], external: node-egress}"))
	conditions := func() (out []string) {
		l.writeStatuses()
		var status source.Status
		l.must(json.Unmarshal(l.latest().At(source.TeamKinds[team.KindRouter], "blue/edge").RawStatus, &status))
		for _, c := range status.Conditions {
			out = append(out, fmt.Sprint(c.Type, "=", c.Status, ":", c.Reason))
		}
		return out
	}
	l.observe("a broken host")
	wantEqual(t, "conditions", conditions(), "[Ready=True:Ready Degraded=True:NoWayOut]")
	l.observe("an underlay")
	wantEqual(t, "after the repair", conditions(), "[Ready=True:Ready Degraded=False:None]")
}

func TestCorrectValuesGetNoEvent(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, cidr6: '2001:db8:1::/64'}"),
		teamYAML(team.KindSecurityGroup, "g", "{vmSelector: {}, ingress: [{cidr: 10.0.0.0/8, cluster: false}, {protocol: ICMP}]}"),
		vmYAML("a", "app", 1, `"allowedAddresses":["2001:db8:1::100"],"IPAddress":"10.10.0.8"`),
		guest{name: "b", network: "blue/app", meta: requesting("blue/app", "10.10.0.9")}.machine())
	wantEqual(t, "the address of a new VM", l.port("blue", "b").IP, "10.10.0.9")
	if strings.Contains(l.told(), "blue/") {
		t.Error(l.told())
	}
}

func TestTheOwnerOfANetworkLearnsNoNameOfAGuest(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, namespaceSelector: {}}"))
	l.apply("red", vmYAML("secret", "blue/app", 1, asksFor("10.10.0.9")))
	l.apply("blue", vmYAML("vm", "app", 2, asksFor("10.10.0.9")))
	l.refused(l.events(), "10.10.0.9 is in use by a VM in another namespace")
}

// A port that was stored without the entry is what v0.6.0 has stored with it.
func TestAnEntryThatWasIgnoredAppliesFromTheNextStart(t *testing.T) {
	for _, asks := range []string{asksFor("10.10.0.9"), `"allowedAddresses":["10.10.0.9"]`} {
		for _, start := range []string{"phase: Pending", strings.Replace(runningOn("w1", macOf(1)), "pod:", "next:", 1)} {
			l := newTeamLab(t)
			g := guest{name: "vm", network: "blue/app"}
			expect := func(when string, applies bool) {
				t.Helper()
				p := l.port("blue", "vm")
				if slices.Contains(p.ReservedAddresses(), netip.MustParseAddr("10.10.0.9")) != applies || strings.Contains(l.events(), "next start") == applies {
					t.Errorf("%s, %s: %s with %s, and the events %s", asks, when, p.IP, p.AllowedAddresses, l.events())
				}
			}
			l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24}"), g.machine(), g.instance(runningOn("w1", macOf(1))))
			g.meta = `annotations: {interfaces: '[{"network":"blue/app",` + asks + `}]'}`
			l.apply("blue", g.machine(), g.instance(runningOn("w1", macOf(1))))
			expect("running", false)
			l.loseStore()
			expect("after a lost store", false)
			l.apply("blue", g.instance(strings.Replace(runningOn("w2", macOf(1)), "pod:", "target:", 1)+", migrationState: {targetNode: w2, completed: true}"))
			expect("migrated", false)
			l.delete(source.Instances, "blue/vm")
			expect("stopped", false)
			l.apply("blue", g.instance(start))
			expect("started", true)
			l.apply("blue", g.instance(runningOn("w1", macOf(1))))
			l.loseStore()
			expect("after another lost store", true)
			l.close()
		}
	}
}
