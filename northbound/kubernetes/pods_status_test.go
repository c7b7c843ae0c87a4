package kubernetes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// newConnectedPodLab has nodes, and a connection to the switch of w1.
func newConnectedPodLab(t *testing.T) podLab {
	l := newPodLab(newRestoreLab(t).teamLab)
	l.apply("", file(t, "nodes.yaml"))
	l.connect()
	return l
}

func (l podLab) bridge() model.DPID { return l.db.Snapshot().Node("w1").IntegrationDPID() }

// connect has the switch report that some links are up.
func (l podLab) connect(up ...string) {
	var ports []model.SwitchPort
	for i, name := range up {
		ports = append(ports, model.SwitchPort{DPID: l.bridge(), Number: uint32(i + 1), Name: name, Enabled: true})
	}
	l.db.SwitchConnected(model.Switch{DPID: l.bridge()}, ports)
	l.observe()
}

func (l podLab) setLink(name string, up bool) {
	link := l.links[name]
	link.Up = up
	l.links[name] = link
	l.observe()
}

func withAnnotation(pod, annotation string) string {
	return strings.Replace(pod, "annotations: {", "annotations: {"+annotation+", ", 1)
}

func withoutSandbox(pod string) string {
	return strings.Replace(pod, "conditions: [", `conditions: [{type: PodReadyToStartContainers, status: "False"}, `, 1)
}

// findingsOf returns those of the last reconciliation of a pod in blue.
func (l podLab) findingsOf(pod string) string {
	if err := l.errs[subject{model.KindPort, source.PodPath("blue", pod)}]; err != nil {
		return err.Error()
	}
	return ""
}

func TestOnlyANodeThatWasReadChangesWhetherAPodIsAMember(t *testing.T) {
	l := newConnectedPodLab(t)
	l.apply("blue", serviceYAML("web", "", "selector: {app: web}, publishNotReadyAddresses: true, ports: [{port: 80, targetPort: http}]"))
	l.start("blue", "a", withIPs("", "app", "10.10.0.5"))
	// The newer pod has another number, so only one of the two is a member at a time.
	l.apply("blue", strings.Replace(podYAML("b", withIPs("", "app", "10.10.0.6")), "8080", "9090", 1))
	l.plug("blue/b/net1")
	expect := func(when, want string) {
		t.Helper()
		l.drain()
		got := fmt.Sprint(l.db.Snapshot().LoadBalancer("blue/web").Members)
		for _, pod := range []string{"a", "b"} {
			got += " " + strings.Fields(l.shownPort("blue/" + pod + ".net1"))[1]
			if strings.Contains(l.findingsOf(pod), `no working interface "net1"`) {
				got += "+event"
			}
		}
		wantEqual(t, when, got, want)
	}
	const intact = "[10.10.0.6] Running Running"
	const broken = "[10.10.0.5] Running Unbound+event"
	expect("at first", intact)
	l.setLink("blue/b/net1", false)
	expect("without DEL", broken)
	l.unplug("blue/b/net1")
	expect("after DEL", broken)

	looks := l.looks + l.viewLooks
	host := &model.Host{Hostname: "w1", Managed: true, Settled: true}
	l.db.HostsObserved([]state.Observation{{Hostname: "w1", Host: host, Interfaces: slices.Collect(maps.Values(l.links))}})
	l.drain()
	wantEqual(t, "reconciliations after another report", l.looks+l.viewLooks-looks, "0")

	l.db.HostsObserved([]state.Observation{{Hostname: "w1", Host: &model.Host{Hostname: "w1"}}})
	expect("without OVSDB", broken)
	l.db.HostsObserved([]state.Observation{{Hostname: "w1"}})
	wantEqual(t, "writes of a new leader", l.restart(), "0")
	expect("under a new leader", broken)
	l.db.SwitchDisconnected(l.bridge(), "closed")
	l.setLink("blue/a/net1", false)
	expect("while the switch restarts", broken)
	l.connect("blue/a/net1")
	expect("before OVSDB has the states of the links", broken)
	l.plug("blue/b/net1")
	expect("with the next sandbox", intact)
}

func TestOnlyAPodThatRunsIsToldOfAMissingInterface(t *testing.T) {
	l := newConnectedPodLab(t)
	l.apply("blue", `{kind: NetworkAttachmentDefinition, metadata: {name: other}, spec: {config: '{"type":"macvlan"}'}}`)
	pod := podYAML("a", "app")
	for _, c := range []struct {
		name, manifest string
		isTold         bool
	}{
		{"ready", pod, true},
		{"in an init container", strings.NewReplacer("Running", "Pending", "Ready", "PodReadyToStartContainers").Replace(pod), true},
		{"after a reboot", withoutSandbox(pod), false},
		{"new", strings.NewReplacer("Running", "Pending", "True", "False").Replace(pod), false},
		{"terminating", strings.Replace(pod, "labels:", `deletionTimestamp: "2026-01-01T00:00:00Z", labels:`, 1), false},
		{"completing", strings.Replace(pod, "Ready,", `Ready, status: "False", reason: PodCompleted}, {type: PodReadyToStartContainers,`, 1), false},
		{"of another plugin", withAnnotation(podYAML("a", `[{"name":"other","ip":"x"}]`), "kvnet.io/x: z"), false},
		{"on an unread node", strings.Replace(pod, "w1", "w2", 1), false},
	} {
		l.apply("blue", c.manifest)
		found := source.Findings(l.errs[subject{model.KindPort, "blue/pod:a"}])
		if (len(found) > 0) != c.isTold || c.isTold && !found[0].IsTransient() {
			t.Errorf("a pod that is %s has the findings %v", c.name, found)
		}
	}
}

func TestAPodGetsStaticRoutesOnlyOnRequestAndFromItsOwnRouter(t *testing.T) {
	l := newConnectedPodLab(t)
	l.apply("", `{apiVersion: v1, kind: Node, metadata: {name: w3}, spec: {podCIDRs: ["fd00:244:3::/64"]},
  status: {addresses: [{type: InternalIP, address: 192.168.0.14}, {type: InternalIP, address: "fd00:168::14"}]}}`)
	var routes string
	for hop, destinations := range map[string]string{
		"10.10.0.50":  "172.20.0.0/24 0.0.0.0/0 192.168.0.0/16 10.96.0.0/24",
		"fd00:10::50": "fd00:244::/32 ::/0 fd00:168::/64",
	} {
		for destination := range strings.FieldsSeq(destinations) {
			routes += fmt.Sprintf("{destination: %q, nextHop: %q},", destination, hop)
		}
	}
	l.apply("blue", teamYAML(team.KindNetwork, "app", `{cidr: 10.10.0.0/24, cidr6: "fd00:10::/64", namespaceSelector: {}}`),
		teamYAML(team.KindRouter, "edge", "{networks: [app, db], routes: ["+routes+"]}"))
	l.whole = true
	for i, c := range []struct {
		namespace, annotation, routes string
		events                        []string
	}{
		{"blue", `kvnet.io/static-routes: "true"`, "[10.20.0.0/24 172.20.0.0/24] [fd00:244::/32]", []string{
			"::/0, which is a default route", "10.96.0.0/24, which covers the ClusterIP", "fd00:168::/64, which covers the address of a node",
			"fd00:244::/32 overlaps the podCIDR of node w3",
		}},
		{"blue", `kvnet.io/static-routes: "false"`, "[10.20.0.0/24] []", nil},
		{"blue", `kvnet.io/static-routes: "yes"`, "[10.20.0.0/24] []", []string{"neither true nor false"}},
		{"blue", `kvnet.io/static-route: "true"`, "[10.20.0.0/24] []", []string{"did you mean kvnet.io/static-routes?"}},
		{"red", `kvnet.io/static-routes: "true"`, "[] []", []string{"has a Router in namespace red"}},
	} {
		name := fmt.Sprint("pod", i)
		l.apply(c.namespace, withoutSandbox(withAnnotation(podYAML(name, "blue/app"), c.annotation)))
		subnets := l.plug(c.namespace + "/" + name + "/net1").Subnets
		wantEqual(t, c.annotation, fmt.Sprint(subnets[0].Routes, subnets[1].Routes), c.routes)
		var events string
		for _, e := range l.session.events.Queued() {
			if e.Name == name {
				events += e.Text + "\n"
			}
		}
		l.refused(events, c.events...)
	}
}

func TestAPodGetsTheCIDRsOfPeeringsLikeStaticRoutes(t *testing.T) {
	l := newConnectedPodLab(t)
	l.apply("blue", teamYAML(team.KindNetwork, "app", `{cidr: 10.10.0.0/24, cidr6: "fd00:10::/64"}`),
		edgeYAML("", toRed, "{router: lab, key: 77e01b3a, cidrs: [10.10.0.0/25, 10.96.0.0/24]}")) // its own network, and a ClusterIP
	for annotation, want := range map[string]string{"true": "[10.50.0.0/16] [fd00:50::/48]", "false": "[] []"} {
		name := "pod-" + annotation
		l.apply("blue", withoutSandbox(withAnnotation(podYAML(name, "app"), `kvnet.io/static-routes: "`+annotation+`"`)))
		subnets := l.plug("blue/" + name + "/net1").Subnets
		wantEqual(t, annotation, fmt.Sprint(subnets[0].Routes, subnets[1].Routes), want)
	}
}

func TestAPodIsWarnedWhenALaterNodeHasPodsInItsNetwork(t *testing.T) {
	l := newConnectedPodLab(t)
	l.start("blue", "a", "app")
	const node = "{apiVersion: v1, kind: Node, metadata: {name: w3}, spec: {podCIDRs: [%s]}, status: {addresses: [{type: InternalIP, address: 10.10.0.200}]}}"
	l.apply("", fmt.Sprintf(node, ""))
	l.refused(l.findingsOf("a"))
	l.apply("", fmt.Sprintf(node, "10.10.0.0/25"))
	l.refused(l.findingsOf("a"), "10.10.0.0/24 overlaps the podCIDR of node w3")
	l.delete(source.Nodes, "w3")
	l.refused(l.findingsOf("a"))
}

func TestAPodWithAnUnreadKeyStartsAndIsTold(t *testing.T) {
	l := newConnectedPodLab(t)
	for keys, want := range map[string][]string{
		`"ip":"10.10.0.9"`:                 {`"ip" is not read; did you mean ips?`},
		`"macAddress":"x","interfacx":"y"`: {"did you mean mac?", "did you mean interface?"},
		`"cni-args":{}`:                    {`"cni-args" is not read`},
		`"IPs":[],"default-route":[]`:      nil,
	} {
		wantEqual(t, keys, l.start("blue", "a", `[{"name":"app",`+keys+`}]`).Network, "blue/app")
		l.refused(l.findingsOf("a"), want...)
	}
}

func TestARefusedPodIsReportedUntilItStartsOrIsGone(t *testing.T) {
	l := newConnectedPodLab(t)
	refusals := &l.session.ports.refusals
	expect := func(parts ...string) {
		t.Helper()
		l.refused(strings.Trim(fmt.Sprint(refusals.report(l.latest())), "[]"), parts...)
	}
	refuse := func() {
		l.apply("blue", withoutSandbox(podYAML("a", withIPs("", "app", "10.9.0.1"))))
		expect()
		l.plug("blue/a/net1")
		expect("blue/a", "not a host address", "kubectl -n blue describe pod a")
	}
	refuse()
	l.delete(source.Pods, "blue/pod:a")
	wantEqual(t, "what is kept of a deleted pod", refusals.byPod, "map[]")

	refuse()
	l.apply("blue", withoutSandbox(podYAML("a", "app")))
	l.plug("blue/a/net1")
	expect()
	l.unplug("blue/a/net1")
	expect("the plugin refuses")
	l.start("blue", "a", "app")
	expect()

	l.apply("blue", withoutSandbox(podYAML("b", "app@eth0")), withoutSandbox(withAnnotation(podYAML("c", "app"), "kubernetes.io/config.mirror: hash")))
	expect("eth0", "static pod")
}

func TestTheRemedyForARunningPodIsNotToEditIt(t *testing.T) {
	l := newConnectedPodLab(t)
	l.start("blue", "a", "app")
	r := Refused{}.withRemedyFor(l.latest().At(source.Pods, "blue/pod:a"))
	if r.Edit != "" || !strings.Contains(r.Remedy, "recreate the pod") {
		t.Errorf("the remedy is %+v", r)
	}
}

func (l podLab) omitRoutes(name, routes string) {
	link := l.links[name]
	link.IPRequest.OmittedRoutes = routes
	l.links[name] = link
	l.observe()
}

func TestAPodIsToldOfARouteThatThePluginOmits(t *testing.T) {
	l := newConnectedPodLab(t)
	l.start("blue", "a", "app,db")
	l.plug("blue/a/net2")
	own := l.db.Snapshot().Network("blue/app").CIDR
	l.omitRoutes("blue/a/net2", own)
	l.refused(l.findingsOf("a"))
	l.omitRoutes("blue/a/net2", own+" 10.244.0.0/16")
	l.refused(l.findingsOf("a"), `interface "net2": the pod has no route through its Router to 10.244.0.0/16, which overlaps`)
}
